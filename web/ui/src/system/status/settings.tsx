// The settings of the node, each once, with those marked that differ from their default.

import { useState } from 'preact/hooks'
import { get } from '../../shared/api'
import { hasWords } from '../../shared/data'
import { count, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { breakable, Card, Problem } from '../../shared/parts'
import { replaceRoute, type Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import './settings.css'

export interface Setting { name: string; value: string; default: string; help: string; live: boolean }

export const useSettings = () =>
  useData('settings', (signal) => get<{ settings: Setting[]; sections: string }>('status/settings', {}, signal), 30000)

const changed = (s: Setting) => s.value !== s.default

// findSettings lists the changed settings first.
export const findSettings = (all: Setting[], search: string) => all.filter((s) => hasWords(`${s.name} ${s.value} ${s.help}`, search))
  .sort((a, b) => Number(changed(b)) - Number(changed(a)) || (a.name < b.name ? -1 : 1))

export function Settings({ route, loaded: { data, error } }: { route: Route; loaded: ReturnType<typeof useSettings> }) {
  const read = () => route.parameters.get('search') ?? ''
  const [search, setSearch] = useState(read)
  useChange(route, () => setSearch(read()))
  const find = (text: string) => {
    setSearch(text)
    replaceRoute('status', new URLSearchParams(text ? { search: text } : {}))
  }
  const all = data?.settings ?? []
  const shown = findSettings(all, search)
  const field = (
    <span class="toolbar slim">
      {data && <span class="note">{count(all.filter(changed).length)} of {count(all.length)} changed</span>}
      <input type="search" aria-label="Search settings" placeholder="name, value, meaning" value={search} onInput={(e) => find(e.currentTarget.value)} />
    </span>
  )
  return (
    <>
      <Card title="Settings" aside={field}>
        <Problem error={error} />
        {data && shown.length === 0 && <p class="empty">No setting matches.</p>}
        {shown.length > 0 && (
          <div class="scroll" tabIndex={0} role="region" aria-label="Settings">
            <dl class="settings">
              {shown.map((s) => (
                <div key={s.name} class={changed(s) ? 'altered' : ''}>
                  <dt><code>{breakable(s.name)}</code></dt>
                  <dd>
                    {s.value === '' ? <span class="note">not set</span> : <code>{visible(s.value)}</code>}
                    {changed(s) && <> <em class="state flushed">changed</em>{s.default && <span class="note">from {s.default}</span>}</>}
                  </dd>
                  <dd class="note">{s.help}{s.live && ' A reload applies it.'}</dd>
                </div>
              ))}
            </dl>
          </div>
        )}
      </Card>
      {data?.sections && <Card title="Configuration"><pre class="json" tabIndex={0}>{visible(data.sections)}</pre></Card>}
    </>
  )
}
