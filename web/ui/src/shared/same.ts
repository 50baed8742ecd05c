// Compares what a form has sent with what the server returns, which orders the keys and leaves out empty fields.

// An empty "value" belongs to a mapping, where it stands for a missing label.
const isEmpty = (key: string, v: unknown) => v === false || v === null || (v === '' && key !== 'value') || (Array.isArray(v) && v.length === 0)

function tidy(_: string, v: unknown) {
  if (v === null || typeof v !== 'object' || Array.isArray(v)) return v
  return Object.fromEntries(Object.entries(v).filter(([key, field]) => !isEmpty(key, field)).sort(([a], [b]) => (a < b ? -1 : 1)))
}

// canonical writes JSON that is equal for two values if the server stores them alike.
export const canonical = (v: unknown) => JSON.stringify({ v }, tidy)

export const same = (a: unknown, b: unknown) => canonical(a) === canonical(b)
