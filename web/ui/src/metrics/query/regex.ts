// The worker that applies the regex of a variable to the values of its menu.

export interface Offer { value: string; text?: string }

// extract keeps the values that match: their group "value", or else their first group, or else all of them.
// The group "text" names a value.
export function extract(source: string, values: string[]): Offer[] {
  const regex = source.startsWith('(?i)') ? new RegExp(source.slice('(?i)'.length), 'i') : new RegExp(source)
  return values.flatMap((value) => {
    const found = regex.exec(value)
    const text = found?.groups?.text
    return found ? [{ value: found.groups?.value ?? text ?? found[1] ?? value, text }] : []
  })
}

globalThis.onmessage = ({ data: [source, values] }: MessageEvent<[string, string[]]>) => {
  postMessage('started')
  try {
    postMessage(extract(source, values))
  } catch {
    postMessage('invalid')
  }
}
