// The bar that saves a new order of a dashboard's panels.

import { useMemo } from 'preact/hooks'
import { DashboardEdit, waysOn, type Way } from '../../graph/edit'
import type { SavedView } from '../../graph/saved'
import { closing, FormProblem, Progress, useForm } from '../../shared/form'
import type { Details } from '../../shared/view'

// Arrangeable is a saved dashboard whose order the user may change. It is old while its latest version does not load.
export interface Arrangeable { view: SavedView; old: boolean; onSaved(next: SavedView): void }

export interface Arranging extends Arrangeable { onClose(): void }

// Each of the panels has its place in seen, the version in which the first of them was moved.
interface Props extends Arranging { seen: SavedView; panels: (Details & { saved: number })[] }

const orderOf = (panels: SavedView['panels']) => panels.map((p) => [p.id, p.section])

export function OrderForm({ seen, panels, onSaved, onClose }: Props) {
  const edit = useMemo(() => new DashboardEdit(seen), [seen])
  const moved = panels.map(({ saved, section, collapsed }) => ({ ...seen.panels[saved], section, collapsed }))
  const form = useForm(orderOf(moved), { untouched: orderOf(seen.panels), place: ['name', 'edit'] })
  const save = (way?: Way) => form.save(() => edit.save('The order is saved.', { panels: moved }, way), (next) => {
    onSaved(next)
    onClose()
  })
  return (
    <div class="card toolbar arranging">
      <span class="spread">Move panels with their arrows.</span>
      <button type="button" class="primary" disabled={!form.changed} onClick={() => save()}>Save the order</button>
      <button type="button" onClick={closing(form, onClose).cancel}>Cancel</button>
      <FormProblem form={form} ways={waysOn(form.error, save)} />
      <Progress form={form} />
    </div>
  )
}
