// PromQL with completion, help and errors in place, by CodeMirror. It is most of the
// application, so it is loaded after the page has been drawn: see editor.tsx.

import { autocompletion, closeBrackets, closeBracketsKeymap, closeCompletion, completionKeymap, selectedCompletionIndex } from '@codemirror/autocomplete'
import { defaultKeymap, history, historyKeymap, insertNewlineAndIndent } from '@codemirror/commands'
import { bracketMatching, forceParsing, HighlightStyle, indentOnInput, syntaxHighlighting, syntaxTree } from '@codemirror/language'
import { forceLinting, linter, lintKeymap, type Diagnostic } from '@codemirror/lint'
import { Annotation, EditorState, Prec } from '@codemirror/state'
import { EditorView, keymap, placeholder } from '@codemirror/view'
import { tags } from '@lezer/highlight'
import { PromQLExtension } from '@prometheus-io/codemirror-promql'

const colours = HighlightStyle.define([
  { tag: tags.number, color: 'var(--code-number)' },
  { tag: tags.string, color: 'var(--code-string)' },
  { tag: tags.keyword, color: 'var(--code-keyword)' },
  { tag: tags.function(tags.variableName), color: 'var(--code-function)' },
  { tag: tags.labelName, color: 'var(--code-label)' },
  { tag: tags.operator, color: 'var(--code-keyword)' },
  { tag: tags.modifier, color: 'var(--code-keyword)' },
  { tag: tags.comment, color: 'var(--muted)', fontStyle: 'italic' },
  { tag: tags.invalid, color: 'var(--bad)' },
])

// refused marks that the server's words have changed.
const refused = Annotation.define<boolean>()

// given marks text that comes from outside, not from typing.
const given = Annotation.define<boolean>()

// promql asks for the names of the last hours by itself, relative to the page.
const promql = () =>
  new PromQLExtension().setComplete({
    remote: { url: location.pathname.replace(/\/[^/]*$/, ''), httpMethod: 'GET', cache: { maxAge: 60000 } },
    maxMetricsMetadata: 10000,
  })

const parseMsMax = 100

// A variable outside a string is no PromQL, so only the server judges an expression that has one.
const isPlain = (text: string) => !/\$[\w{]|\[\[/.test(text.replace(/"(?:\\.|[^"\\])*"/g, ''))

// language replaces PromQL's linter by one that waits for the whole syntax tree. CodeMirror
// parses in slices of time, and the end of a partial tree looks like a mistake.
function language() {
  const extension = promql().activateLinter(false)
  const lint = extension.getLinter().promQL()
  return [
    extension.asExtension(),
    linter((view) => (isPlain(view.state.doc.toString()) && forceParsing(view, view.state.doc.length, parseMsMax) ? lint(view) : []), { needsRefresh: (u) => syntaxTree(u.state) !== syntaxTree(u.startState) }),
  ]
}

// errorAt finds the place, as an offset, that the server names in "1:33: parse error".
export function errorAt(message: string, text: string): number | null {
  const found = /\b(\d+):(\d+): parse error/.exec(message)
  if (!found) return null
  const rows = text.split('\n')
  const row = Number(found[1]) - 1
  const before = rows.slice(0, row).reduce((n, line) => n + line.length + 1, 0)
  const bytes = new TextEncoder().encode(rows[row]).slice(0, Number(found[2]) - 1) // which the server counts
  return Math.min(text.length, before + new TextDecoder().decode(bytes).length)
}

// mistakes marks where the server found one, while the text is the one it was asked.
function mistakes({ error, text }: { error: string; text: string }, now: string): Diagnostic[] {
  const at = now === text ? errorAt(error, text) : null
  if (at === null) return []
  const from = Math.max(0, Math.min(at, text.length - 1))
  return [{ from, to: Math.min(from + 1, text.length), severity: 'error', message: error.replace(/^.*parse error: /, '') }]
}

// Start is what the editor begins with: what was typed before it was there.
export interface Start { text: string; label: string; hint: string; selection: { anchor: number; head: number }; focused: boolean }

interface Calls { onRun(expr: string): void; onChange(expr: string): void }

// Field is an editor that stands in the page.
export interface Field {
  // replace sets the text, unless somebody types: who types is ahead of what has been rendered.
  replace(text: string): void
  // refuse marks where the server found a mistake, by its words; '' takes the mark away.
  refuse(error: string): void
  destroy(): void
}

export function edit(parent: HTMLElement, start: Start, calls: () => Calls): Field {
  let mistake = { error: '', text: '' }
  const run = (v: EditorView) => {
    calls().onRun(v.state.doc.toString())
    return true
  }
  // After a closing bracket, completion offers operators that nobody has begun to type. Enter takes one only after an arrow key.
  const runIfComplete = (v: EditorView) => {
    const afterBracket = /[)\]}]\s*$/.test(v.state.sliceDoc(0, v.state.selection.main.head))
    if (!afterBracket || selectedCompletionIndex(v.state)) return false
    closeCompletion(v)
    return run(v)
  }
  const view = new EditorView({
    parent,
    state: EditorState.create({
      doc: start.text,
      selection: start.selection,
      extensions: [
        Prec.highest(keymap.of([{ key: 'Enter', run: runIfComplete }])),
        history(), indentOnInput(), bracketMatching(), closeBrackets(), autocompletion(), EditorView.lineWrapping,
        syntaxHighlighting(colours), placeholder(start.hint),
        EditorView.contentAttributes.of({ 'aria-label': start.label }),
        keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap, ...completionKeymap, ...lintKeymap]),
        // Beside PromQL's own linter, which would take away what is set without one.
        linter((v) => mistakes(mistake, v.state.doc.toString()), { needsRefresh: (u) => u.transactions.some((t) => t.annotation(refused)) }),
        language(),
        Prec.high(keymap.of([{ key: 'Enter', run }, { key: 'Mod-Enter', run }])),
        keymap.of([{ key: 'Shift-Enter', run: insertNewlineAndIndent }]),
        EditorView.updateListener.of((u) => {
          if (u.docChanged && !u.transactions.some((t) => t.annotation(given))) calls().onChange(u.state.doc.toString())
        }),
      ],
    }),
  })
  if (start.focused) view.focus()
  return {
    replace(text) {
      if (view.hasFocus || view.state.doc.toString() === text) return
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text }, annotations: given.of(true) })
    },
    refuse(error) {
      mistake = { error, text: view.state.doc.toString() }
      view.dispatch({ annotations: refused.of(true) })
      forceLinting(view)
    },
    destroy: () => view.destroy(),
  }
}
