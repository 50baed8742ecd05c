// The worker that applies the regex of a variable to the values of its menu.

// extract keeps the values that match: their group "value", or else their first group, or else all of them.
export function extract(source: string, values: string[]): string[] {
  const regex = source.startsWith('(?i)') ? new RegExp(source.slice('(?i)'.length), 'i') : new RegExp(source)
  return values.flatMap((value) => {
    const found = regex.exec(value)
    return found ? [found.groups?.value ?? found[1] ?? value] : []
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
