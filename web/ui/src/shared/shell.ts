// Commands that a person may paste into a shell.

import { visible } from './format'

const plain = /^[\w./:,+@%-][\w./:,=+@%-]*$/

// shellWord is terminal.ShellWord of the server: it returns a text as one word, quoted only where that is needed.
export function shellWord(text: string): string {
  if (plain.test(text)) return text
  if (visible(text) === text && !/\p{Cc}/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`
  const bytes = [...new TextEncoder().encode(text)]
  return `$'${bytes.map((b) => (plain.test(String.fromCharCode(b)) ? String.fromCharCode(b) : `\\${b.toString(8).padStart(3, '0')}`)).join('')}'`
}
