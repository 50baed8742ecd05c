// Links into the manual, and texts of the server or of alerts that contain code and links.

import { visible } from './format'

export const manualLink = (page: string, section = '') => `#/manual?page=${page}${section && `&section=${section}`}`

// sentence makes the title of a link from its anchor, or from the name of its page.
const sentence = (name: string) =>
  (name[0].toUpperCase() + name.slice(1).toLowerCase().replaceAll('-', ' ')).replace(' ha ', ' HA ').replace('Opentelemetry', 'OpenTelemetry')

// Manual leads to a section of the manual. Write `to` as a literal, so that the test of the manual follows it.
export function Manual({ to }: { to: string }) {
  const [page, section] = to.replace(/^docs\/|\.md/g, '').split('#')
  const name = section || page.split('/')[1]
  return <a href={manualLink(page, section)}>“{sentence(name)}” in the manual</a>
}

const marked = /(`[^`\n]+`|https?:\/\/[^\s<>"`]*[^\s<>"`.,;:!?)']|\bdocs\/(?:start|metrics|keys|operating|reference)\/[A-Z-]+\.md(?:#[\w-]+)?)/
// The host of a shipped runbook_url may be a name that only the server knows, so the link opens this server's manual.
const runbook = /\/#\/manual\?page=(\w+\/[A-Z-]+)&section=([\w-]+)$/
// The same holds for the dashboard_url of a built-in alert.
const dashboard = /\/(#\/views\?builtin=kubernetes\S*)$/

function piece(text: string) {
  if (text[0] === '`') return <code>{visible(text.slice(1, -1))}</code>
  if (text.startsWith('docs/')) return <Manual to={text} />
  const view = dashboard.exec(text)
  if (view) return <a href={view[1]}>the dashboard Kubernetes</a>
  const own = runbook.exec(text)
  return own ? <Manual to={`${own[1]}#${own[2]}`} /> : <a href={text} target="_blank" rel="noopener noreferrer">{visible(text)}</a>
}

export const isLink = (text: string) => /^https?:\/\/\S+$/.test(text.trim())

// Prose shows text of any origin. A link to another host always shows its address.
export const Prose = ({ text }: { text: string }) =>
  isLink(text) ? piece(text.trim()) : <>{text.split(marked).map((part, i) => (i % 2 ? piece(part) : visible(part)))}</>
