// An expression or a selector outside the editor, in the editor's colours.

import { useMemo } from 'preact/hooks'
import { visible } from '../shared/format'
import { Long } from '../shared/parts'
import { pretty, tokenize } from './pretty'

interface Props {
  text: string
  title?: string
  inline?: boolean // within a sentence or a button: it gets no line breaks, and is not cut
  whole?: boolean // the caller has folded it already, so it is not cut
}

const colouredMax = 20000 // characters; each token is an element

const coloured = (text: string) => (text.length > colouredMax ? text : tokenize(text).map((token) =>
  (token.kind ? <span style={{ color: `var(--code-${token.kind}, var(--muted))` }}>{token.text}</span> : token.text)))

export function Expression({ text, title, inline, whole }: Props) {
  const columns = innerWidth > 640 ? 100 : 44
  return useMemo(() => {
    if (inline) return <code title={title}>{coloured(visible(text))}</code>
    const draw = (shown: string) => <span class="expression">{coloured(shown)}</span>
    const lines = pretty(text, columns)
    return whole ? <code title={title}>{draw(visible(lines))}</code> : <Long text={lines} title={title} draw={draw} />
  }, [text, title, inline, whole, columns])
}
