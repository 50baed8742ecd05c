// Colours and line breaks for an expression that is only read. This needs no parser, which is larger than the
// first load. So it also takes MetricsQL, variables, and a text that is cut off.

export type TokenKind = 'string' | 'comment' | 'number' | 'keyword' | 'function' | 'label'
export interface Token { text: string; kind?: TokenKind }

const stringPattern = /"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|`[^`]*`?/
const otherPattern = /#.*|\s+|\$\{[^{}]*\}|[\d.]+e[+-]\d+|\.?\d[\w.]*|[a-z_$][\w:.]*|[=!<>]=|[=!]~|[<>]\/|[^]/
const tokenPattern = new RegExp(`${stringPattern.source}|${otherPattern.source}`, 'giu')

// The binary operators that bind least come first.
const precedence = [/^or$/i, /^(and|unless)$/i, /^([=!]=|[<>][=/]?)$/, /^[+-]$/, /^([*/%]|atan2)$/i, /^\^$/]
const beforeLabels = /^(by|without|on|ignoring|group_left|group_right)$/i
const keywords = [...precedence, beforeLabels, /^(bool|offset|anchored|smoothed|@)$/i]

const isSpace = (text = '') => /^\s/.test(text)

// tokenize loses no character.
export function tokenize(expr: string): Token[] {
  const texts = expr.match(tokenPattern) ?? []
  let amongLabels = false
  let previous = ''
  return texts.map((text, i) => {
    if (isSpace(text)) return { text }
    if (/^[(){}]$/.test(text)) amongLabels = text === '{' || (text === '(' && beforeLabels.test(previous))
    previous = text
    return { text, kind: kindOf(text, texts[isSpace(texts[i + 1]) ? i + 2 : i + 1], amongLabels) }
  })
}

function kindOf(text: string, next = '', amongLabels: boolean): TokenKind | undefined {
  if (/^["'`]/.test(text)) return 'string'
  if (text[0] === '#') return 'comment'
  if (/^\.?\d/.test(text)) return 'number'
  const isName = /^\w/.test(text)
  if (amongLabels) return isName ? 'label' : undefined
  if (keywords.some((pattern) => pattern.test(text))) return 'keyword'
  return isName && /^(\(|by|without)$/i.test(next) ? 'function' : undefined
}

// A Piece is a token, or a pair of brackets with the pieces between them. Its text is on one line.
interface Piece extends Token { spaced: boolean; inner?: Piece[] }

const depthMax = 40
const lengthMax = 50000
const closers: Record<string, string> = { '(': ')', '[': ']', '{': '}' }

// pretty breaks an expression into lines of about a width, and changes only white space.
// A text with comments or unmatched brackets keeps its author's layout.
export function pretty(expr: string, width: number): string {
  const pieces = expr.length <= lengthMax && nest(tokenize(expr))
  return pieces ? layOut(pieces, '', width) : expr
}

function nest(tokens: Token[]): Piece[] | undefined {
  const levels: Piece[][] = [[]]
  for (const [i, token] of tokens.entries()) {
    if (token.kind === 'comment' || levels.length > depthMax) return undefined
    if (/^[)\]}]/.test(token.text)) {
      const inner = levels.pop()!
      const opener = levels.at(-1)?.at(-1)
      if (!opener || closers[opener.text] !== token.text) return undefined
      opener.inner = inner
      opener.text += oneLine(inner) + token.text
    } else if (!isSpace(token.text)) {
      levels.at(-1)!.push({ ...token, spaced: isSpace(tokens[i - 1]?.text) })
      if (Object.hasOwn(closers, token.text)) levels.push([])
    }
  }
  return levels.length === 1 ? levels[0] : undefined
}

const oneLine = (pieces: Piece[]) => pieces.map((p, i) => (i > 0 && p.spaced ? ' ' : '') + p.text).join('')

// layOut breaks between arguments, or else before the weakest operators, or else within the longest brackets.
function layOut(pieces: Piece[], indent: string, width: number): string {
  const line = indent + oneLine(pieces)
  if (line.length <= width) return line
  const starts = lineStarts(pieces)
  if (starts) return [0, ...starts].map((from, i) => layOut(pieces.slice(from, starts[i]), indent, width)).join('\n')
  const [longest] = pieces.filter(canOpen).sort((a, b) => b.text.length - a.text.length)
  if (!longest) return line
  const text = `${longest.text[0]}\n${layOut(longest.inner!, indent + '  ', width)}\n${indent}${longest.text.at(-1)}`
  return indent + oneLine(pieces.map((p) => (p === longest ? { ...p, text } : p)))
}

// A single matcher, a window and a list of labels stay on their line.
function canOpen({ text, inner = [] }: Piece): boolean {
  if (text[0] === '{') return inner.some((p) => p.text === ',')
  return text[0] === '(' && inner.length > 0 && inner[0].kind !== 'label'
}

function lineStarts(pieces: Piece[]): number[] | undefined {
  const places = [...pieces.keys()].slice(1)
  const afterOperands = places.filter((i) => pieces[i].kind === 'keyword' && pieces[i - 1].kind !== 'keyword') // A minus after an operator is a sign.
  return [
    places.filter((i) => pieces[i - 1].text === ','),
    ...precedence.map((operators) => afterOperands.filter((i) => operators.test(pieces[i].text))),
  ].find((starts) => starts.length > 0)
}
