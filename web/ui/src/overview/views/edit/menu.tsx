// The "⋮" menu in the corner of each panel of a saved dashboard: Edit, Duplicate and Remove. saved.tsx supplies the actions.

import { useRef } from 'preact/hooks'
import { panelName } from '../../../graph/saved'
import { visible } from '../../../shared/format'
import type { SavedPanel } from '../../../shared/view'

// menuButtonId is the DOM id of a panel's menu button. The page uses it to return to that panel when the editor closes.
export const menuButtonId = (index: number) => `panel-${index}`

// old turns the changes off while the page shows an old version. onRemove is missing for the only panel of a dashboard,
// because a dashboard needs at least one.
interface Props { panel: SavedPanel; index: number; editLink: string; old: boolean; onDuplicate(): void; onRemove?(): void }

// PanelMenu shows its actions in a popover, so that the edges of a small panel do not clip them.
export function PanelMenu({ panel, index, editLink, old, onDuplicate, onRemove }: Props) {
  const list = useRef<HTMLDivElement>(null)
  const id = menuButtonId(index)
  // place moves the popover to the button's bottom right corner.
  const place = (button: HTMLElement) => {
    const { right, bottom } = button.getBoundingClientRect()
    Object.assign(list.current!.style, { top: `${bottom + scrollY}px`, left: `${right + scrollX}px` })
  }
  return (
    <>
      <button type="button" id={id} class="panel-menu" title="Edit, duplicate or remove" aria-label={`Menu of ${visible(panelName(panel))}`}
        popovertarget={`${id}-menu`} onClick={(e) => place(e.currentTarget)}>⋮</button>
      <div ref={list} id={`${id}-menu`} class="panel-actions" popover="auto" onClick={() => list.current!.hidePopover()}>
        <a class="button" href={editLink}>Edit</a>
        <button type="button" disabled={old} onClick={onDuplicate}>Duplicate</button>
        <button type="button" class="danger" disabled={old || !onRemove} title={onRemove ? undefined : 'A dashboard needs a panel. Settings deletes the dashboard.'} onClick={onRemove}>Remove</button>
      </div>
    </>
  )
}
