// The Markdown that the manual uses, as elements. HTML in a page stays text.

import { h, type ComponentChild } from 'preact'
import { manualLink } from '../../shared/manuallinks'

// anchor returns the name of a section, as GitHub makes it.
export const anchor = (title: string) => title.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-')

// isPage tells the pages that the binary has.
export const isPage = (page: string) => /^(README|alerts\.yml|(start|metrics|keys|operating|reference|releases)\/\w[\w.-]*)$/.test(page)

const repository = 'https://github.com/varve-db/varve/blob/main'

function link(label: ComponentChild, to: string, from: string) {
  const base = `${repository}/docs/${from}.md`
  const url = URL.canParse(to, base) ? new URL(to, base) : undefined
  if (url?.protocol !== 'https:') return label
  const page = (url.origin + url.pathname).replace(`${repository}/docs/`, '').replace(/\.md$/, '')
  if (isPage(page)) return <a href={manualLink(page, url.hash.slice(1))}>{label}</a>
  return <a href={url.href} target="_blank" rel="noopener noreferrer">{label} <small>({url.host})</small></a>
}

const spans = /(`[^`]+`|\\[^\w\s]|!?\[(?:`[^`]+`|[^[\]`])+\]\([^)\s]+\)|\*\*(?:`[^`]+`|[^*`])+\*\*|(?<!\w)\*\w[^*`]*\*)/

function inline(text: string, page: string): ComponentChild[] {
  return text.split(spans).map((part, i) => {
    if (i % 2 === 0) return part
    if (part[0] === '`') return <code>{part.slice(1, -1)}</code>
    if (part[0] === '\\') return part[1]
    if (part[0] === '!') return null // The binary has no pictures.
    if (part.startsWith('**')) return <strong>{inline(part.slice(2, -2), page)}</strong>
    if (part[0] === '*') return <em>{part.slice(1, -1)}</em>
    const middle = part.lastIndexOf('](')
    return link(inline(part.slice(1, middle), page), part.slice(middle + 2, -1), page)
  })
}

function table(lines: string[], page: string) {
  const cells = (line: string) => line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim().replaceAll('\\|', '|'))
  return (
    <div class="sideways" tabIndex={0}>
      <table>
        <thead><tr>{cells(lines[0]).map((cell) => (cell ? <th>{inline(cell, page)}</th> : <td />))}</tr></thead>
        <tbody>{lines.slice(2).map((line) => <tr>{cells(line).map((cell) => <td>{inline(cell, page)}</td>)}</tr>)}</tbody>
      </table>
    </div>
  )
}

const [bullet, numbered] = [/^- /, /^\d+\. /]
const blockStart = /^(#+ |```|\||<!--|- |1\. |\s*$)/

// take removes the first line, and the following lines while they fit.
function take(lines: string[], fits: (line: string) => boolean) {
  const end = lines.findIndex((line, i) => i > 0 && !fits(line))
  return lines.splice(0, end < 0 ? lines.length : end)
}

function items(lines: string[], marker: RegExp, page: string) {
  const all = []
  while (marker.test(lines[0] ?? '')) {
    const indent = new RegExp(`${marker.source}|^ {1,${lines[0].indexOf(' ') + 1}}`)
    const own = take(lines, (line) => line === '' || line[0] === ' ')
    all.push(<li>{markdown(own.map((line) => line.replace(indent, '')).join('\n'), page)}</li>)
  }
  return all
}

// block removes one block from lines, and returns its element.
function block(lines: string[], page: string): ComponentChild {
  const [first] = lines
  if (first.startsWith('```')) {
    const code = take(lines, (line) => !line.startsWith('```')).slice(1)
    lines.shift()
    return <pre tabIndex={0}>{code.join('\n')}</pre>
  }
  if (first[0] === '|') return table(take(lines, (line) => line[0] === '|'), page)
  if (bullet.test(first)) return <ul>{items(lines, bullet, page)}</ul>
  if (numbered.test(first)) return <ol start={parseInt(first)}>{items(lines, numbered, page)}</ol>
  if (!blockStart.test(first)) return <p>{inline(take(lines, (line) => !blockStart.test(line)).join(' '), page)}</p>
  lines.shift()
  const heading = /^(#+) (.+)/.exec(first) // The frame has the h1.
  return heading && h(`h${heading[1].length + 1}`, { id: `section-${anchor(heading[2])}`, tabIndex: -1 }, inline(heading[2], page))
}

// markdown renders text, whose links are relative to page.
export function markdown(text: string, page: string): ComponentChild[] {
  const all = []
  for (const lines = text.split(/\r?\n/); lines.length > 0; ) all.push(block(lines, page))
  return all
}
