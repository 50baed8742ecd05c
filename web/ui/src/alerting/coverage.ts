// Turns an expression with variables into a rule. A rule outlasts today's menus, so "All" never becomes a list.

import { fill, isAll, timeless } from '../graph/variables'
import { applyEdits, labelOrigins, parenthesized, splitBy, splitting, withLabel, type Edit } from '../promql/rewrite'
import { children, parse, selectors, type Expr, type Matcher, type Selector } from '../promql/syntax'
import { labelName, quoted } from '../shared/format'
import type { Variable } from '../shared/view'

// Use says how a rule depends on a variable.
export interface Use {
  excludes?: boolean // it stands in a negative matcher
  joined?: boolean // the rule looks up the series of its menu
  loose?: boolean // the rule cannot do that, and takes any value
  merged?: boolean // the result lacks its label
}

// A host that is down must stay in the menu, or its alert would never fire.
const menuMemory = '1d'
// A menu of these metrics leaves out no node exporter.
const ofEveryHost = ['node_cpu_seconds_total', 'node_load1', 'node_uname_info']

const reference = (v: Variable) => new RegExp(`\\$(?:${v.name}\\b|\\{${v.name}\\})`)
const mentions = (s: Selector, v: Variable) => s.matchers.filter((m) => reference(v).test(m.value))

// isFixed reports a variable whose text does not depend on the stored series.
const isFixed = (v: Variable) => v.kind === 'list' || v.kind === 'text' || (isAll(v) && !!v.all)

// cover returns the rule's expression. The widened variables count as "All", whatever is chosen.
export function cover(written: string, all: Variable[], widened: string[] = []): { expr: string; uses: Map<string, Use> } {
  const fixed = new Map(all.filter(isFixed).map((v) => [v.name, v.values ?? []]))
  const fillFixed = (text: string) => fill(text, fixed, timeless, all).expr
  const variables = all.filter((v) => !isFixed(v)).map((v) => ({ ...v, match: v.match && fillFixed(v.match) }))
  const uses = new Map<string, Use>()
  const meant = variables.map((v) => (widened.includes(v.name) ? { ...v, values: [], multiple: true } : v))
  const ofOneValue = variables.filter((v) => widened.includes(v.name) && v.values?.length === 1)
  const text = followMenus(ofOneValue.reduce(forEachValue, fillFixed(written)), meant, uses)
  // Who widens an alert to every site also means the hosts without one.
  const repeat = (v: Variable) => (widened.includes(v.name) && v.label !== 'instance' ? '*' : '+')
  // Two values make fill write a pattern, in which any value then takes their place.
  const bindings = new Map(meant.map((v) => [v.name, v.values?.length ? v.values : ['__any__', repeat(v)]]))
  return { expr: fill(text, bindings, timeless, meant).expr.replace(/\(\?:__any__\|\\\\([*+])\)/g, '.$1'), uses }
}

// stackHeight adds up the expressions of a stacked graph: over the labels of its layers, or else over all.
export function stackHeight(stack: string[], layers?: string[]): string {
  // Unlike +, a union keeps a host that lacks one layer.
  const all = stack.length === 1 ? stack[0] : stack.map((expr, i) => withLabel(parenthesized(expr), 'stack_layer', String(i))).join('\nor ')
  if (!layers) return `sum${parenthesized(all)}`
  const over = stack.length === 1 ? layers : [...layers, 'stack_layer']
  return over.length === 0 ? all : `sum without (${over.map(labelName).join(', ')}) ${parenthesized(all)}`
}

// forEachValue keeps an aggregate of one host from becoming an aggregate of all hosts.
function forEachValue(text: string, v: Variable): string {
  const tree = parse(text)
  const labels = new Set(tree ? selectors(tree).map((s) => mentions(s, v)[0]?.label) : [])
  const [label] = labels
  return label && labels.size === 1 && splitting(text).aggregated ? splitBy(text, label) : text
}

// followMenus joins each selector with the series that its menus at "All" are made of.
function followMenus(text: string, variables: Variable[], uses: Map<string, Use>, within = false): string {
  const tree = parse(text)
  if (!tree) {
    for (const v of variables.filter((v) => reference(v).test(text))) uses.set(v.name, { loose: !v.values?.length && Boolean(v.match) })
    return text
  }
  return applyEdits(text, selectors(tree).flatMap((s) => {
    const vector = vectorOf(s, tree)
    const edits: Edit[] = []
    let joins = ''
    for (const [i, v] of variables.entries()) {
      for (const m of mentions(s, v)) {
        const use = uses.get(v.name) ?? {}
        uses.set(v.name, use)
        const excludes = m.op.startsWith('!')
        use.excludes ||= excludes
        const naming = m.label === 'job' ? ['job', 'instance'] : [m.label] // Who is told the host does not miss its job.
        use.merged ||= !within && !excludes && !naming.some((label) => labelOrigins(tree, label)?.length)
        const ofSelector = v.kind !== 'query' && !v.regex
        if (v.values?.length || (ofSelector && offersAllOf(v, s, m))) continue
        const template = ofSelector && valueTemplate(m, v)
        if (!template || (vector.kind === 'call' && vector.name === 'absent_over_time')) {
          use.loose = true
          continue
        }
        use.joined = true
        let menu = followMenus(`last_over_time(${v.match}[${menuMemory}])`, variables.slice(0, i), uses, true)
        if (m.label !== v.label || template !== '${1}') {
          menu = `label_replace(group by (${labelName(v.label)}) (${menu}), ${[m.label, template, v.label, '(.+)'].map(quoted).join(', ')})`
        }
        joins += ` ${excludes ? 'unless' : 'and'} on (${labelName(m.label)}) ${menu}`
        if (excludes) edits.push({ ...m, text: `${labelName(m.label)}=~".*"` })
      }
    }
    return joins ? [...edits, { from: vector.from, to: vector.from, text: '(' }, { from: vector.to, to: vector.to, text: `${joins})` }] : []
  }))
}

// vectorOf returns the smallest expression around a selector that can be joined, such as its rate. It stays inside a function that changes labels.
function vectorOf(s: Selector, e: Expr): Expr {
  const isIt = (x: Expr): boolean => x === s || (x.kind === 'wrapper' && x.by === 'modifier' && isIt(x.inner))
  if (isIt(e) || (e.kind === 'call' && !/^(absent$|scalar|label_|histogram_)/.test(e.name) && e.args.some(isIt))) return e
  return vectorOf(s, children(e).find((child) => child.from <= s.from && s.to <= child.to)!)
}

// offersAllOf reports whether each series of a selector brings its own value into the menu.
function offersAllOf(v: Variable, s: Selector, m: Matcher): boolean {
  if (!v.match?.trim()) return true
  const menu = parse(v.match)
  if (menu?.kind !== 'selector' || m.label !== v.label) return false
  const sameMetric = ['', s.metric].includes(menu.metric) || (ofEveryHost.includes(menu.metric) && s.metric.startsWith('node_'))
  return sameMetric && menu.matchers.every((a) => s.matchers.some((b) => a.label === b.label && a.op === b.op && a.value === b.value))
}

// valueTemplate writes a matcher's value for label_replace. It is empty for a pattern, and beside another variable.
function valueTemplate(m: Matcher, v: Variable): string {
  const around = m.value.split(reference(v))
  const special = m.op.endsWith('~') ? /[\\.*+?^${}()|[\]]/ : /\$/
  return special.test(around.join('')) ? '' : around.join('${1}')
}
