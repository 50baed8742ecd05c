import type { VNode } from 'preact'
import { expect, test } from 'vitest'
import { Prose } from '../src/shared/manuallinks'
import { markdown } from '../src/overview/manual/markdown'
import { excerpt, find, guidesOf, pagesOf, sectionsOf, wordsOf } from '../src/overview/manual/search'

const files = import.meta.glob<string>(['../../../docs/*/*.md', '../../../docs/README.md', '!../../../docs/internals/*'], { query: '?raw', import: 'default', eager: true })

// drawn writes elements as tag‹children›, with the address or id of each.
function drawn(node: unknown): string {
  if (Array.isArray(node)) return node.map(drawn).join('')
  if (!node || typeof node !== 'object') return String(node ?? '')
  const { type, props } = node as VNode<{ href?: string; id?: string; children?: unknown }>
  if (typeof type !== 'string') return drawn((type as (props: unknown) => unknown)(props))
  return `${type}${props.href || props.id ? `=${props.href ?? props.id}` : ''}‹${drawn(props.children)}›`
}

test.each([
  ['1. a\n\n   <!-- repeat -->\n   ```sh\n   # b\n     c\n   ```\n2. **d `*`**\n   - e', 'ol‹li‹p‹a›pre‹# b\n  c››li‹p‹strong‹d code‹*›››ul‹li‹p‹e›››››'],
  ['| a |\n|---|\n| `b\\|c` |', 'div‹table‹thead‹tr‹th‹a›››tbody‹tr‹td‹code‹b|c››››››'],
  ['[a](#b) [c](../start/INSTALL.md)', 'p‹a=#/manual?page=keys/KEYS&section=b‹a› a=#/manual?page=start/INSTALL‹c››'],
  ['<b>a</b> [b](javascript:c)![d](e.png)', 'p‹<b>a</b> b›'],
  ['[a](../releases/0.6.0.md)', 'p‹a=#/manual?page=releases/0.6.0‹a››'],
  ['```\nopen', 'pre‹open›'],
])('renders %j', (text, want) => expect(drawn(markdown(text, 'keys/KEYS'))).toBe(want))

test('any mix of marks renders', () => {
  const marks = ['\n', '\n', ' ', '- ', '1. ', '# ', '```', '`', '*', '|', '[a](', ')', '//', '\\', '<!--', 'a']
  let seed = 1
  const next = () => marks[(seed = (seed * 48271) % 2147483647) % marks.length]
  for (let i = 0; i < 5000; i++) expect(drawn(markdown(Array.from({ length: 20 }, next).join(''), 'README'))).not.toMatch(/a=(?!https:|#\/)/)
})

test('each page renders without leftover marks, and its links lead to sections', () => {
  const pages = new Map(Object.entries(files).map(([path, text]) => {
    const page = path.slice('../../../docs/'.length, -'.md'.length)
    return [page, drawn(markdown(text, page))]
  }))
  expect(pages.size).toBeGreaterThan(60)
  for (const [page, text] of pages) {
    expect.soft(text.replace(/(code|pre)‹[^›]*›/g, '').match(/.{0,40}(`|\*\*|\]\(|<!--|\|-|‹#+ ).{0,20}/)?.[0], page).toBeUndefined()
    for (const [link, to, section] of text.matchAll(/page=([\w/.-]+)&section=([^‹]+)/g)) {
      expect.soft(pages.get(to)?.includes(`=section-${section}‹`), `${page}: ${link}`).toBe(true)
    }
  }
})

test.each([
  ['Run `varve gaps` (https://a.example/b).', 'Run code‹varve gaps› (a=https://a.example/b‹https://a.example/b›).'],
  ['https://a.example/b_(c)', 'a=https://a.example/b_(c)‹https://a.example/b_(c)›'],
  ['See docs/operating/DAMAGE.md.', 'See a=#/manual?page=operating/DAMAGE‹“Damage” in the manual›.'],
  ['http://pod:7480/v/#/manual?page=operating/GAPS&section=a-gap-is-lost', 'a=#/manual?page=operating/GAPS&section=a-gap-is-lost‹“A gap is lost” in the manual›'],
  ['docs/metrics/SERVICES.md#a-certificate-expires', 'a=#/manual?page=metrics/SERVICES&section=a-certificate-expires‹“A certificate expires” in the manual›'],
  ['http://pod:7480/#/views?builtin=kubernetes-node&var-cluster=&var-node=a', 'a=#/views?builtin=kubernetes-node&var-cluster=&var-node=a‹the dashboard Kubernetes›'],
  ['one ` and <b>', 'one ` and <b>'],
])('shows the text %j', (text, want) => expect(drawn(Prose({ text }))).toBe(want))

const textOf = (page: string) => files[`../../../docs/${page}.md`]
const searched = pagesOf(textOf('README'))
const sections = searched.flatMap((page) => sectionsOf(page, textOf(page)))

test('the search covers each page, and its sections are those that the page draws', () => {
  expect([...searched, 'README'].map((page) => `../../../docs/${page}.md`).sort()).toEqual(Object.keys(files).sort())
  for (const page of searched) {
    const anchors = drawn(markdown(textOf(page), page)).match(/(?<=h\d=section-)[^‹]+/g)
    expect.soft(sections.filter((section) => section.page === page).map((section) => section.anchor), page).toEqual(anchors)
  }
})

test.each([
  ['Disk is FULL?', 'operating/TROUBLESHOOTING'],
  ['backup', 'operating/BACKUP'],
  ['HostInodesLow', 'metrics/HOSTS'],
  ['--rules.service-alerts', 'metrics/SERVICES'],
  ['dashboard', 'metrics/WEB-UI'],
  ['delete a metric', 'metrics/RETENTION'],
  ['change the port', 'operating/RUNNING'],
  ['query timed out', 'metrics/QUERYING'],
  ['keep data for 2 years', 'metrics/RETENTION'],
  ['mute alerts at night', 'metrics/ALERTS'],
  ['run under a sub path', 'operating/PROXY'],
  ['subpath', 'operating/PROXY'],
  ['service.name missing label', 'metrics/OPENTELEMETRY'],
  ['disk xyzzy plugh', undefined],
  ['.*', undefined],
])('the search for %j leads to %s', (search, page) => expect(find(sections, wordsOf(search), guidesOf(textOf('README')))[0]?.page).toBe(page))

test.each([
  ['migrate', 'A migration', true], ['migration', 'Migrate it', true], ['relabeling', 'relabel_configs', true], ['relabeling', 'relabelled', true],
  ['queries', 'a query', true], ['dedup', 'deduplication', true], ['remote_write', 'remote write', true], ['x[5-s', 'x[5-s]', true],
  ['OOM', 'room', false], ['WAL', 'firewall', false], ['HA', 'have', false], ['state', 'status', false], ['redis', 'redirect', false],
])('the search for %j in %j: %s', (search, text, found) => expect(find(sectionsOf('a', `# T\n${text}`), wordsOf(search)).length > 0).toBe(found))

test('headings come first, then words side by side, and last the sections that lack a word', () => {
  const page = '# T\n## One\nservice\n## Apart\ndiscovery of a service\n## Together\nof a service discovery\n## Service discovery\ntext'
  const hits = find(sectionsOf('a', page), ['service', 'discovery'])
  expect(hits.map((hit) => [hit.title, ...hit.missing])).toEqual([['Service discovery'], ['Together'], ['Apart'], ['One', 'discovery']])
})

test('an excerpt surrounds the match, and takes a search as text', () => {
  expect(excerpt('Use Rate(x[5m]) here', wordsOf('rate(x[5m'))).toEqual(['Use ', 'Rate(x[5m', ']) here'])
  expect(excerpt(`${'a '.repeat(500)}needle${' b'.repeat(500)}`, ['needle']).join('|')).toMatch(/^… [a ]{50,70}\|needle\|[b ]{100,200}…$/)
})
