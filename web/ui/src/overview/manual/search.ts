// Finds the sections of the manual that fit the words of a search, and ranks them.

import { anchor, isPage } from './markdown'

export interface Section { page: string; pageTitle: string; title: string; anchor: string; text: string }

// pagesOf lists the pages that the table of contents links to, in its order.
export const pagesOf = (contents: string) => [...new Set(contents.match(/(?<=\]\()[\w/.-]+(?=\.md[#)])/g))].filter(isPage)

// guidesOf lists the pages of the first part of the table of contents, "One node".
export const guidesOf = (contents: string) => pagesOf(contents.split(/^## /m)[1] ?? '')

// plain removes the marks of Markdown and the addresses of links from a line. A dot follows each cell of a table.
const plain = (line: string) =>
  line.replace(/!?\[([^\]]*)\]\([^)]*\)/g, '$1').replace(/<!--.*-->|^[|:-]+$|^\||`|\*\*/g, '').replaceAll(' |', ' ·')

export function sectionsOf(page: string, markdown: string): Section[] {
  const all: Section[] = []
  let inCode = false
  for (const line of markdown.split(/\r?\n/)) {
    const heading = inCode ? undefined : /^#+ (.+)/.exec(line)?.[1]
    if (line.trimStart().startsWith('```')) {
      inCode = !inCode
    } else if (heading) {
      const title = plain(heading)
      all.push({ page, pageTitle: all[0]?.title ?? title, title, anchor: anchor(heading), text: '' })
    } else if (all.length > 0) {
      all[all.length - 1].text += ` ${inCode ? line : plain(line)}`
    }
  }
  return all.map((section) => ({ ...section, text: section.text.replace(/\s+/g, ' ').trim() }))
}

const stopWord = /^(a|an|and|are|can|do|does|for|how|i|in|is|my|of|on|the|to|with)$/

// wordsOf drops stop words, and the punctuation around each word, so that a flag finds its setting.
export function wordsOf(search: string): string[] {
  const all = search.toLowerCase().match(/[\p{L}\p{N}](\S*[\p{L}\p{N}])?/gu) ?? []
  const telling = all.filter((word) => !stopWord.test(word))
  return telling.length > 0 ? telling : all
}

const endings = 'ations?|ions?|ings?|ies|ed|es|e|y|(?<![isu])s'
const inflected = new RegExp(`^(.{3,}?)(?:${endings})$`)
const [wordStart, wordEnd] = ['(?<![a-z0-9])', '(?![a-z0-9])']

// literal lets "remote_write" find "remote write".
const literal = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replace(/[-_]/g, '(?:[-_ ]?)')

// pattern matches the words that begin with a word, and its forms with other endings: "migrate" finds "migration".
// "WAL" must not find "firewall", nor "HA" "have".
function pattern(word: string): string {
  if (word.length <= 2) return wordStart + literal(word) + wordEnd
  const stem = (inflected.exec(word)?.[1] ?? word).replace(/(?<=..)([a-z])\1$/, '$1') // "dropped" has the stem "drop"
  return `${wordStart}(?:${literal(stem)}{1,2}(?:ate[ds]?|${endings})?${wordEnd}|${literal(word)})`
}

// phrase matches words side by side, also with a short word between them.
const phrase = (words: string[]) => words.map(pattern).join('[-_. ](?:[a-z]{1,3} )?')

// The weight of a word in the text is below 1.
const [headingWeight, pageTitleWeight, neighboursWeight] = [1.2, 0.9, 0.5]
const usualTextLength = 1200

// weight follows BM25 for the text: each repeat counts less, and so does a match in a long section.
function weight({ title, pageTitle, text }: Section, wanted: RegExp): number {
  const matches = (part: string) => part.match(wanted)?.length ?? 0
  // A word says more of a short heading than of a long one.
  const inHeading = (heading: string) => (matches(heading) > 0 ? 0.7 + 0.3 / heading.split(' ').length : 0)
  const repeats = matches(text)
  const inText = repeats / (repeats + 0.6 + (0.6 * text.length) / usualTextLength)
  return headingWeight * inHeading(title) + pageTitleWeight * inHeading(pageTitle) + inText
}

// term weighs a pattern in each section. The fewer sections have it, the more it counts.
function term(sections: Section[], source: string) {
  const wanted = new RegExp(source, 'gi')
  const weights = sections.map((section) => weight(section, wanted))
  return { weights, rarity: Math.log(1 + sections.length / (1 + weights.filter(Boolean).length)) }
}

// Most readers run one node, so its guides come first. Then come the other guides, the reference, and the notes of a release.
function pageWeight(page: string, guides: string[]): number {
  if (guides.includes(page)) return 2
  return /releases/i.test(page) ? 0.5 : page.startsWith('reference/') ? 0.8 : 1
}

const sum = (values: number[]) => values.reduce((a, b) => a + b, 0)

// cautiousMean adds three zeros, so that a page with one section gains little from it.
const cautiousMean = (values: number[]) => sum(values) / (values.length + 3)

export interface Hit extends Section { missing: string[]; score: number }

// find returns the sections that have at least half of the words, the best first.
// Equal ones keep their order, in which the guides for one node lead.
export function find(sections: Section[], words: string[], guides: string[] = []): Hit[] {
  const singles = words.map((word) => term(sections, pattern(word)))
  const neighbours = words.slice(1).map((word, i) => term(sections, phrase([words[i], word])))
  const hits = sections.map((section, at) => {
    const points = (terms: typeof singles) => sum(terms.map((t) => t.rarity * t.weights[at]))
    const covered = sum(singles.map((t) => (t.weights[at] > 0 ? t.rarity : 0))) / sum(singles.map((t) => t.rarity))
    const score = (points(singles) + neighboursWeight * points(neighbours)) * covered ** 2 * pageWeight(section.page, guides)
    return { ...section, score, missing: words.filter((_, i) => singles[i].weights[at] === 0) }
  })
  // A page that is about the words throughout beats one that mentions them in one section.
  const pageScore = (page: string) => cautiousMean(hits.filter((hit) => hit.page === page).map((hit) => hit.score))
  return hits.filter((hit) => hit.score > 0 && hit.missing.length <= words.length / 2)
    .map((hit) => ({ ...hit, score: hit.score + pageScore(hit.page) })).sort((a, b) => b.score - a.score)
}

const [charactersBefore, charactersShown] = [60, 220]

// excerpt returns the text around the words side by side, or else around the longest word. Every second piece is a match.
export function excerpt(text: string, words: string[]): string[] {
  const wanted = [phrase(words), ...words.toSorted((a, b) => b.length - a.length).map(pattern)]
  const at = wanted.map((source) => text.search(new RegExp(source, 'i'))).find((index) => index >= 0) ?? 0
  const start = text.lastIndexOf(' ', at - charactersBefore) + 1
  const end = text.indexOf(' ', Math.max(at, start + charactersShown))
  const shown = (start > 0 ? '… ' : '') + (end < 0 ? text.slice(start) : `${text.slice(start, end)} …`)
  return shown.split(new RegExp(`(${wanted.join('|')})`, 'i'))
}
