// Stores an edit of a key once, also if its first response was lost, and leads out of a conflict.

import { Conflict, hasStatus } from '../../shared/form'
import { editKey, showKey, type Edit, type Shown, type View } from './source'

const current = async (view: View) => (await showKey(view, AbortSignal.timeout(30_000))).data

// holds reports whether a key has what an edit wanted to write.
function holds(now: Shown | null, { op, name64, value64 = '' }: Edit): boolean {
  if (!now || op === 'expire') return false
  if (now.type === 'string') return (now.value64 ?? '') === value64
  const byPlace = op === 'create' && (now.type === 'list' || now.type === 'stream') // The server names such an element.
  return (now.elements ?? []).some((e) => (byPlace || e.name64 === name64) && (e.fields64?.[1] ?? e.value64 ?? '') === value64)
}

// storeEdit takes the key as it was shown. repeated says that an earlier attempt got no response.
export async function storeEdit(view: View, edit: Edit, repeated: boolean, shown?: Shown) {
  // A list and a stream would take the same element twice.
  const appends = edit.op === 'add_element' && (edit.type === 'list' || edit.type === 'stream')
  if (appends && repeated && (await current(view))?.etag !== shown?.etag) {
    throw new Conflict('The key has changed since it was read, so the first attempt has probably added the element.')
  }
  try {
    await editKey(view.space!, view.key!, edit)
  } catch (e) {
    const mayBeMine = hasStatus(e, 412) || (repeated && hasStatus(e, 409))
    if (!mayBeMine || (edit.op === 'create' && !repeated)) throw e
    const now = await current(view)
    if (!now && edit.op !== 'create') throw new Conflict(`Somebody has deleted the key.${edit.op === 'set' ? ' Replacing it anyway creates it again, without an expiry.' : ''}`)
    if (!holds(now, edit)) throw e
  }
}

// storeAnyway makes an edit of the key as it is now. A string that is gone is created again.
export async function storeAnyway(view: View, edit: Edit) {
  const now = await current(view)
  const element = now?.elements?.find((e) => e.name64 === edit.name64)
  let fitted = edit
  if (edit.op === 'set' && !now) fitted = { op: 'create', type: 'string', value64: edit.value64 }
  else if (edit.op === 'set' || edit.op === 'expire') fitted = { ...edit, etag: now?.etag ?? edit.etag }
  else if (edit.op === 'set_element') fitted = element ? { ...edit, old64: element.value64 } : { ...edit, op: 'add_element', old64: undefined }
  await editKey(view.space!, view.key!, fitted)
}
