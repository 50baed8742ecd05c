// Invents series for the metrics that a dashboard names. Each selector gets two, whose free labels are 0a and 0b.
// These values come first in a menu that also offers the server's own series.
import { createHash } from 'node:crypto'
import { menuQuery, panelsOf, reference, scrapeSeconds } from './queries.mjs'

const labelList = /\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)/g
const selector = /"(?:\\.|[^"\\])*"|\[[^\]]*\]|\w+\s*\(|(?<![\w:$.])([a-zA-Z_][\w:]*)\s*(?:\{((?:"(?:\\.|[^"\\])*"|[^"}])*)\})?/g
const matcher = /(\w+)\s*(=~|!~|!=|=)\s*["']((?:\\.|[^"'\\])*)["']/g
const magnitudes = [0.04, 0.9, 0.9996, 7, 85, 99.95, 1300, 5e6, 3e10]
const downShare = 0.4 // of the states, so that their mappings and levels are compared too

const chance = (...texts) => createHash('md5').update(texts.join()).digest().readUInt32BE() / 2 ** 32
const example = (pattern) => pattern.split('|')[0].replace(/\([^()]*\)[?*]|\.\*|[()^$\\]/g, '').replace(/\.\+/g, 'x')

function mentionedLabels(board, exprs) {
  const json = JSON.stringify(board)
  const lists = exprs.flatMap((expr) => [...expr.matchAll(labelList)].flatMap(([, list]) => list.match(/\w+/g) ?? []))
  const named = [/\{\{\s*(\w+)\s*\}\}/g, /(\w+)\s*=~?\s*(?:\\"|')\(?[$[]/g, /label_values\((?:(?:\\"|[^"])*,)?\s*(\w+)\s*\)/g]
    .flatMap((pattern) => [...json.matchAll(pattern)].map(([, label]) => label))
  return [...new Set(['instance', 'job', ...lists, ...named])].filter((label) => /^[a-zA-Z]/.test(label) && label !== 'le')
}

function* labelSets(name, matchers, labels) {
  for (const member of ['0a', '0b']) {
    const own = Object.fromEntries(labels.map((label) => [label, member]))
    for (const [, label, operator, text] of matchers.matchAll(matcher)) {
      const value = /^\(?\$.*\$/.test(text) ? member : text.replace(reference, member) // Several variables are alternatives.
      if (operator[0] === '=') own[label] = operator === '=' ? value : example(value) || member
    }
    if (name.endsWith('_bucket')) yield* ['0.1', '1', '+Inf'].map((le, i) => [{ ...own, le }, member, 1 + i])
    else yield [own, member, 1]
  }
}

// generate returns lines of OpenMetrics. Times are in seconds.
export function generate(board, from, to, seed) {
  const exprs = [
    ...panelsOf(board).flatMap((panel) => panel.targets ?? []).map((target) => target.expr ?? ''),
    ...(board.templating?.list ?? []).filter((v) => v.type === 'query').map(menuQuery),
  ]
  const labels = mentionedLabels(board, exprs)
  const needsPort = exprs.some((expr) => expr.includes('(.*):.*')) // label_replace cuts it off.
  const all = new Map()
  for (const [, name, matchers = ''] of exprs.join('\n').replace(labelList, '').matchAll(selector)) {
    if (!name) continue
    const isCounter = new RegExp(`(rate|increase)\\(\\s*${name}\\b`).test(exprs.join())
    const isState = /(^up|_up|_in|_status|_state|_successful)$/.test(name)
    const isOne = /(_info|_metadata|_human)$/.test(name) || new RegExp(`${name}\\{[^}]*\\} == 1`).test(exprs.join())
    for (const [own, member, times] of labelSets(name, matchers, labels)) {
      const size = times * magnitudes[Math.floor(chance(seed, name, member) * magnitudes.length)]
      const state = Number(isOne || chance(seed, member, name) >= downShare)
      if (needsPort) own.instance += ':9100'
      const text = Object.entries(own).sort().map(([label, value]) => `${label}=${JSON.stringify(value)}`)
      // The wave makes each rate window and each reducer give another number.
      all.set(`${name}{${text}}`, (t) => (isCounter ? size * (t - from + 40 + 35 * Math.sin((t - to) / 45)) : isState || isOne ? state : size * (1 + 0.3 * Math.sin((t - to) / 200))))
    }
  }
  const times = Array.from({ length: (to - from) / scrapeSeconds + 1 }, (_, i) => from + i * scrapeSeconds)
  return [...all.keys()].sort().flatMap((name) => times.map((t) => `${name} ${all.get(name)(t)} ${t}`))
}
