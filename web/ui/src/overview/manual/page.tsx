// The manual, from the Markdown files in the binary.

import { useEffect, useMemo, useRef } from 'preact/hooks'
import { request } from '../../shared/api'
import { useLookup } from '../../shared/load'
import { Problem } from '../../shared/parts'
import type { Route } from '../../shared/route'
import { manualLink } from '../../shared/manuallinks'
import { anchor, isPage, markdown } from './markdown'
import { usePosition } from './position'
import { excerpt, find, guidesOf, pagesOf, sectionsOf, wordsOf, type Section } from './search'
import './manual.css'

const missing = '# No such page\n\nThe manual of this version has no page of that name.'

async function load(page: string, signal: AbortSignal): Promise<string> {
  if (!isPage(page)) return missing
  const plain = page.endsWith('.yml')
  const response = await request(`assets/manual/${page}${plain ? '' : '.md'}`, { signal })
  if (response.status === 404) return missing
  if (!response.ok) throw new Error(`The server responded with ${response.status}.`)
  const text = await response.text()
  return plain ? [`# ${page}`, '```', text, '```'].join('\n') : text
}

let sections: Section[] | undefined
let guides: string[] = []

// loadSections reads all pages at the first search. So the server needs no index.
async function loadSections(signal: AbortSignal): Promise<Section[]> {
  if (sections) return sections
  const contents = await load('README', signal)
  const pages = pagesOf(contents)
  guides = guidesOf(contents)
  sections = (await Promise.all(pages.map(async (page) => sectionsOf(page, await load(page, signal))))).flat()
  return sections
}

export function ManualPage({ route }: { route: Route }) {
  const search = route.parameters.get('search')
  if (search) return <Found key={search} search={search} />
  const page = route.parameters.get('page') ?? 'README'
  return <Page key={page} page={page} section={route.parameters.get('section')} />
}

function Page({ page, section }: { page: string; section: string | null }) {
  const { data: text, error } = useLookup(page, async (signal) => ({ data: await load(page, signal) }))
  const content = useMemo(() => markdown(text ?? '', page), [text])
  usePosition(text !== undefined, `section-${section}`)
  if (text === undefined) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  return (
    <div class="manual">
      <nav aria-label="Sections">
        <SearchField search="" />
        <a href="#/manual">All pages</a>
        {text.match(/(?<=^## ).+/gm)?.map((title) => (
          <a href={manualLink(page, anchor(title))} aria-current={anchor(title) === section ? 'location' : undefined}>{title.replaceAll('`', '')}</a>
        ))}
      </nav>
      <article class="card">{content}</article>
    </div>
  )
}

function SearchField({ search }: { search: string }) {
  const field = useRef<HTMLInputElement>(null)
  const submit = (event: Event) => {
    event.preventDefault()
    location.hash = `#/manual?${new URLSearchParams({ search: field.current!.value.trim() })}`
  }
  return (
    <form role="search" onSubmit={submit}>
      <input ref={field} type="search" aria-label="Search the manual" defaultValue={search} spellcheck={false} autocapitalize="off" />
      <button>Search</button>
    </form>
  )
}

const hitsMax = 30

function count(hits: number) {
  if (hits === 0) return 'No section matches. Try other or shorter words.'
  if (hits > hitsMax) return `The best ${hitsMax} of ${hits} sections`
  return hits === 1 ? '1 section' : `${hits} sections`
}

function Found({ search }: { search: string }) {
  const words = wordsOf(search)
  const { data: hits, error } = useLookup(search, async (signal) => ({ data: find(await loadSections(signal), words, guides) }))
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => heading.current?.focus(), [])
  usePosition(!!hits)
  return (
    <div class="manual">
      <nav aria-label="Sections">
        <SearchField search={search} />
        <a href="#/manual">All pages</a>
      </nav>
      <article class="card">
        <h2 ref={heading} tabIndex={-1}>Search for “{search}”</h2>
        {error ? <Problem error={error} /> : <p class="note" role="status">{hits ? count(hits.length) : 'Searching…'}</p>}
        <ol class="hits">
          {hits?.slice(0, hitsMax).map((hit) => (
            <li>
              <a href={manualLink(hit.page, hit.anchor)}>{hit.title === hit.pageTitle ? hit.title : `${hit.pageTitle} › ${hit.title}`}</a>
              <p>{excerpt(hit.text, words).map((piece, i) => (i % 2 ? <mark>{piece}</mark> : piece))}</p>
              {hit.missing.length > 0 && <p class="note">Missing words: {hit.missing.join(', ')}</p>}
            </li>
          ))}
        </ol>
      </article>
    </div>
  )
}
