// The expression's editor: a plain field at once, which becomes CodeMirror's when
// that has come, with the text, the cursor and the focus that it has by then.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Field } from './codemirror'

const example = 'PromQL, such as rate(http_requests_total[5m])'

interface Props {
  value: string
  label: string
  error: string // the server's words of the expression that was asked
  focused?: boolean // takes the focus when it appears
  onRun(expr: string): void
  onChange(expr: string): void
}

export function Editor({ value, label, error, focused, onRun, onChange }: Props) {
  const host = useRef<HTMLDivElement>(null)
  const plain = useRef<HTMLTextAreaElement>(null)
  const composing = useRef(false)
  const calls = useRef({ onRun, onChange })
  calls.current = { onRun, onChange }
  const [field, setField] = useState<Field | null>(null)
  useLayoutEffect(() => void (focused && plain.current!.focus()), [])
  useEffect(() => {
    let [gone, made]: [boolean, Field | null] = [false, null]
    const load = async () => {
      const { edit } = await import('./codemirror')
      const t = plain.current!
      if (composing.current) await new Promise((done) => t.addEventListener('compositionend', done, { once: true }))
      if (gone) return
      const selection = { anchor: t.selectionStart, head: t.selectionEnd }
      made = edit(host.current!, { text: t.value, label, hint: example, selection, focused: document.activeElement === t }, () => calls.current)
      t.hidden = true
      setField(made)
    }
    load().catch(() => undefined) // the plain field stays
    return () => {
      gone = true
      made?.destroy()
    }
  }, [])
  useEffect(() => field?.replace(value), [field, value])
  useEffect(() => field?.refuse(error), [field, error])
  return (
    <div class="editor">
      {field === null && (
        <textarea ref={plain} rows={1} aria-label={label} placeholder={example} spellcheck={false} value={value}
          onInput={(e) => onChange(e.currentTarget.value)} onCompositionStart={() => { composing.current = true }} onCompositionEnd={() => { composing.current = false }}
          onKeyDown={(e) => { if (e.key === 'Enter' && !e.shiftKey && !e.isComposing) { e.preventDefault(); onRun(value) } }} />
      )}
      <div ref={host} />
    </div>
  )
}
