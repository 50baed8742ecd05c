// The manual, from the Markdown files in the binary.

import { useEffect, useMemo } from 'preact/hooks'
import { Problem, useData } from '../parts'
import type { Route } from '../route'
import { manualLink } from './links'
import { anchor, isPage, markdown } from './markdown'
import './manual.css'

const missing = '# No such page\n\nThe manual of this version has no page of that name.'

async function load(page: string, signal: AbortSignal): Promise<string> {
  if (!isPage(page)) return missing
  const plain = page.endsWith('.yml')
  const response = await fetch(`assets/manual/${page}${plain ? '' : '.md'}`, { signal })
  if (response.status === 404) return missing
  if (!response.ok) throw new Error(`The server responded with ${response.status}.`)
  const text = await response.text()
  return plain ? [`# ${page}`, '```', text, '```'].join('\n') : text
}

export function ManualPage({ route }: { route: Route }) {
  const page = route.parameters.get('page') ?? 'README'
  return <Page key={page} page={page} section={route.parameters.get('section')} />
}

function Page({ page, section }: { page: string; section: string | null }) {
  const { data: text, error } = useData(page, async (signal) => ({ data: await load(page, signal) }))
  const content = useMemo(() => markdown(text ?? '', page), [text])
  useEffect(() => {
    const heading = document.getElementById(`section-${section}`)
    if (!heading) return scrollTo(0, 0)
    heading.scrollIntoView()
    heading.focus({ preventScroll: true })
  }, [text, section])
  if (text === undefined) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  return (
    <div class="manual">
      <nav aria-label="Sections">
        <a href="#/manual">All pages</a>
        {text.match(/(?<=^## ).+/gm)?.map((title) => (
          <a href={manualLink(page, anchor(title))} aria-current={anchor(title) === section ? 'location' : undefined}>{title.replaceAll('`', '')}</a>
        ))}
      </nav>
      <article class="card">{content}</article>
    </div>
  )
}
