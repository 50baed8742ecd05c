// The labels that narrow all graphs of the explore page, and a form that adds one.

import { useState } from 'preact/hooks'
import { labelPair, visible } from '../../shared/format'
import { useLookup } from '../../shared/load'
import { Problem } from '../../shared/parts'
import { list } from './picture'
import { narrowing, type Place } from './place'

interface Props { place: Place; onGo(change: Partial<Place>): void }

const suggestionsMax = 100

export function Filter({ place, onGo }: Props) {
  const [adding, setAdding] = useState(false)
  const remove = (name: string) => onGo({ filter: Object.fromEntries(Object.entries(place.filter).filter(([k]) => k !== name)) })
  const add = (change: Partial<Place>) => {
    setAdding(false)
    onGo(change)
  }
  return (
    <>
      {Object.entries(place.filter).map(([name, value]) => (
        <button type="button" key={name} aria-label={`Remove ${labelPair(name, value)}`} onClick={() => remove(name)}>{labelPair(name, value)} ×</button>
      ))}
      <button type="button" aria-expanded={adding} onClick={() => setAdding(!adding)}>Filter by label</button>
      {adding && <Pair place={place} onGo={add} />}
    </>
  )
}

function Pair({ place, onGo }: Props) {
  const [chosen, setChosen] = useState('instance')
  const [value, setValue] = useState('')
  const within = narrowing(place)
  const all = useLookup('filter names', (signal) => list('', within, place, signal))
  const names = all.data?.filter((n) => n !== '__name__' && !Object.hasOwn(within, n)) ?? []
  const name = names.includes(chosen) ? chosen : names[0]
  const values = useLookup('filter values ' + name, async (signal) => (name ? list(name, within, place, signal) : { data: [] }))
  const submit = (e: SubmitEvent) => {
    e.preventDefault()
    onGo({ filter: { ...place.filter, [name]: value }, all: !place.job })
  }
  return (
    <form class="toolbar" onSubmit={submit}>
      <select aria-label="Label" value={name} onChange={(e) => setChosen(e.currentTarget.value)}>
        {names.map((n) => <option key={n} value={n}>{visible(n)}</option>)}
      </select>
      <input aria-label="Value" placeholder="Value" list="filter-values" required value={value} onInput={(e) => setValue(e.currentTarget.value)} />
      <datalist id="filter-values">
        {values.data?.filter((v) => v.includes(value)).slice(0, suggestionsMax).map((v) => <option key={v} value={v} />)}
      </datalist>
      <button type="submit" disabled={!name}>Apply</button>
      <Problem error={all.error ?? values.error} />
    </form>
  )
}
