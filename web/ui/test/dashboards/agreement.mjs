// Decides whether two texts show the same quantity. Varve spells units in its own way, and may have more digits.

const prefixes = { '': 1, n: 1e-9, µ: 1e-6, m: 1e-3, k: 1e3, K: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, Mil: 1e6, Bil: 1e9, Tri: 1e12, Quadr: 1e15 }
for (const [i, letter] of [...'KMGTP'].entries()) prefixes[`${letter}i`] = 1024 ** (i + 1)
const durations = { min: 60, h: 3600, hour: 3600, d: 86400, day: 86400, week: 604800, year: 31556900 }
const spellings = { bit: 'b', 'bit/s': 'b/s', 'packets/s': 'p/s', 'reads/s': 'rd/s', 'writes/s': 'wr/s', '/s': 'c/s' }

// quantity has the value in the base unit, and the worth of the last digit.
function quantity(text) {
  const [, whole, places = '', exponent = 0, suffix] = /^(-?[\d,]+)(?:\.(\d+))?(?:e([-+]?\d+))?\s*(\D*)$/.exec(text) ?? []
  if (!whole) return undefined
  const seconds = durations[suffix.replace(/s$/, '')]
  // Grafana's rates count thousands as K, M and B.
  const [, prefix = '', unit] = /^(Mil|Bil|Tri|Quadr|[KMGTP]i|[nµmkKMGTP])?\s*(.*)$/.exec(suffix.replace(/^B /, 'G '))
  const scale = (seconds ?? prefixes[prefix]) * 10 ** exponent
  return { value: Number(`${whole.replaceAll(',', '')}.${places}`) * scale, digit: scale / 10 ** places.length, scale, unit: seconds ? 's' : (spellings[unit] ?? unit) }
}

function sameNumber(expected, text, inTooltip) {
  if (expected.text === text) return true
  // Grafana writes an age as "an hour ago", so only its value can be compared.
  if (expected.unit === 'dateTimeFromNow') return Math.abs(quantity(text.replace(' ago', ''))?.value / (Date.now() - expected.numeric) * 1000 - 1) < 0.01
  const composed = /^(dt|clock)/.test(expected.unit) // as in "2 days, 3 hours"
  const theirs = composed ? { value: expected.numeric / (/(duration|clock)ms/.test(expected.unit) ? 1000 : 1), digit: 0, unit: 's' } : quantity(expected.text)
  const ours = quantity(text)
  if (!theirs || !ours || theirs.unit !== ours.unit) return false
  const sameScale = ours.scale === theirs.scale
  if (expected.decimals != null && sameScale && ours.digit > theirs.digit) return false
  // In the same scale, only further digits may explain a difference.
  const mayRound = ours.digit < theirs.digit || !sameScale || inTooltip
  return Math.abs(ours.value - theirs.value) <= 0.500001 * (theirs.digit + (mayRound ? ours.digit : 0))
}

const isBlank = ({ text }) => /^(|–|NaN|No data)$/.test(text)
const list = (figures) => figures.slice(0, 5).map((f) => (f.level === 'normal' ? f.text : `${f.text} (${f.level})`)).join(', ') || 'nothing'

// difference returns '' if a panel shows the expected figures and no others. The order of series and rows does not count.
export function difference({ figures, headings, lastOnly }, shown) {
  const sameHeading = (heading, i) => heading === shown.headings[i] || heading.startsWith('Value')
  if (headings && (headings.length !== shown.headings.length || !headings.every(sameHeading))) return `the columns ${shown.headings} instead of ${headings}`
  const rest = shown.figures.filter((f) => !isBlank(f) && !(lastOnly && f.column > 1))
  const missing = []
  for (const expected of figures.filter((f) => !isBlank(f))) {
    const fitting = rest.filter((f) => f.level === expected.level && (!headings || f.column === expected.column) && sameNumber(expected, f.text, lastOnly))
    const distance = (f) => Math.abs(quantity(f.text)?.value - quantity(expected.text)?.value) || 0
    const [nearest] = fitting.sort((a, b) => distance(a) - distance(b))
    if (nearest) rest.splice(rest.indexOf(nearest), 1)
    else missing.push(expected)
  }
  return missing.length + rest.length > 0 ? `${list(rest)} instead of ${list(missing)}` : ''
}
