// The menu in the corner of a panel: Edit, Duplicate and Remove.

import { useRef } from 'preact/hooks'
import { beginning, visible } from '../../../shared/format'
import type { SavedPanel } from '../../../shared/view'

export const panelName = (panel: SavedPanel) => `“${panel.title || beginning(panel.queries[0], 40)}”`

// menuButtonId lets the page return to a panel after its editor.
export const menuButtonId = (index: number) => `panel-${index}`

// A dashboard's last panel has no onRemove.
interface Props { panel: SavedPanel; index: number; editLink: string; onDuplicate(): void; onRemove?(): void }

// PanelMenu is a popover, which the edges of a small panel do not cut.
export function PanelMenu({ panel, index, editLink, onDuplicate, onRemove }: Props) {
  const list = useRef<HTMLDivElement>(null)
  const id = menuButtonId(index)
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
        <button type="button" onClick={onDuplicate}>Duplicate</button>
        <button type="button" class="danger" disabled={!onRemove} title={onRemove ? undefined : 'A dashboard needs a panel. Settings deletes the dashboard.'} onClick={onRemove}>Remove</button>
      </div>
    </>
  )
}
