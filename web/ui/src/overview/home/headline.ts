// What a tile says of a part. The server words a finding to stand alone, so its text repeats its figure.

import { partLink, type Finding, type Part } from '../../shared/report'

// opening matches a first clause that can stand alone, and is short enough for a headline.
const opening = /^((?:(?!, ).){1,32}?)(?:\.$|\. |, (?=of ))/

// split takes the headline out of a text: the clause that equals the figure, or else a short opening.
function split(text: string, figure: string): [headline: string, rest: string] {
  const clause = `, ${figure[0].toLowerCase()}${figure.slice(1)}.`
  if (text.includes(clause)) return [figure, text.replace(clause, '.')]
  const found = opening.exec(text)
  const numbers = (words: string) => words.match(/\d+/g)?.join() ?? ''
  if (!found || !numbers(found[1]).startsWith(numbers(figure))) return [figure, text] // The figure says more.
  return [found[1], text.slice(found[0].length)]
}

// forHome drops the advice to ask again, because the page does so by itself.
const forHome = (f: Finding): Finding => (f.kind === 'too-early' ? { ...f, advice: undefined } : f)

// headlined returns a part whose findings do not repeat its figure. The data format is left to varve status.
export function headlined(part: Part): Part {
  const findings = part.findings.filter((f) => !/^Its \w+ has data format/.test(f.text)).map(forHome)
  if (part.name === 'targets' && part.state === 'off') return { ...part, figure: 'Off', findings }
  const sources = findings.filter((f) => f.figure === part.figure)
  if (!part.figure || sources.length !== 1) return { ...part, findings }
  const [source] = sources
  if (source.link && source.link !== partLink(part)) return { ...part, findings } // The text is a link of its own.
  const [figure, text] = split(source.text, part.figure)
  return { ...part, figure, findings: [{ ...source, text }, ...findings.filter((f) => f !== source)] } // The rest follows its headline.
}
