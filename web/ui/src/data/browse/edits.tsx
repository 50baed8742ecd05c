// The dialogs that create and change keys.

import { useState } from 'preact/hooks'
import { Ask } from '../../shared/action'
import { counted } from '../../shared/format'
import { Field, named } from './ask'
import { escape, ofBase64, ofText, plainText, toBase64, unescape } from './bytes'
import { editKey, etcd, kindName, sizeText, type Edit, type Element, type Kind, type Shown, type View } from './source'
import { storeAnyway, storeEdit } from './store'

export interface Wish { op: Exclude<Edit['op'], 'create'>; shown: Shown; element?: Element }

// elementWords name an element and its columns, and say which of them a new one needs and whether it can change.
export const elementWords: Record<Kind, { one: string; name: string; value?: string; asks?: string; changes?: boolean }> = {
  string: { one: 'value', name: '', value: 'Value' },
  hash: { one: 'field', name: 'Field', value: 'Value', asks: 'Field', changes: true },
  list: { one: 'element', name: 'Index', value: 'Value', changes: true },
  set: { one: 'member', name: 'Member', asks: 'Member' },
  zset: { one: 'member', name: 'Member', value: 'Score', asks: 'Member', changes: true },
  stream: { one: 'entry', name: 'ID', value: 'Value', asks: 'Field' },
}

const place = ({ space = '', key = '' }: View) => `“${named(key)}” in ${space === etcd ? 'etcd' : named(space)}`

// useElement has the fields of a value, and of a new element's name. Bytes that a field would change are edited with escapes.
function useElement(type: Kind, isNew: boolean, value64?: string) {
  const [name, setName] = useState('')
  const [{ text, escaped }, setValue] = useState(() => {
    const plain = plainText(ofBase64(value64))
    return { text: plain ?? escape(ofBase64(value64), true), escaped: plain === undefined }
  })
  const words = elementWords[type]
  const bytes = () => (escaped ? unescape(text) : ofText(text))
  const fields = <>
    {isNew && words.asks && <Field label={words.asks} value={name} set={setName} />}
    {words.value && <Field label={words.value} value={text} set={(t) => setValue({ text: t, escaped })} required={type === 'zset'}
      rows={type === 'zset' ? undefined : type === 'string' ? 10 : 4} />}
    {words.value && type !== 'zset' && (
      <label class="note">
        <input type="checkbox" checked={escaped} onChange={() => setValue({ text, escaped: !escaped })} /> Read \xff as a byte, and \\ as a backslash
      </label>
    )}
  </>
  return { fields, edit: () => ({ name64: toBase64(unescape(name)), value64: toBase64(bytes()) }) }
}

interface Props { view: View; wish: Wish; onClose(done: boolean): void }

export function Change({ view, wish: { op, shown, element }, onClose }: Props) {
  const { type, etag, etcd: revisions } = shown
  const value = useElement(type, op === 'add_element', op === 'set' ? shown.value64 : element?.value64)
  const [ttl, setTTL] = useState('')
  // The index of a list may name another element by now, so that has no way around a conflict.
  const mayForce = type !== 'list' || !element
  const send = (edit: () => Omit<Edit, 'op'>) => ({
    onClose,
    act: (_: unknown, repeated: boolean) => storeEdit(view, { op, ...edit() }, repeated, shown),
    anyway: mayForce ? () => storeAnyway(view, { op, ...edit() }) : undefined,
  })
  const remove = (edit: Omit<Edit, 'op'>) => ({
    onClose,
    act: () => editKey(view.space!, view.key!, { op, ...edit }),
    anyway: mayForce ? () => editKey(view.space!, view.key!, { op, ...edit, anyway: true }) : undefined,
  })
  const { one } = elementWords[type]
  const part = `the ${one} “${named(escape(ofBase64(element?.name64)))}” of ${place(view)}`
  const seen = { type, name64: element?.name64, old64: element?.value64 }
  const hidden = shown.concurrent ? ` This discards ${counted(shown.concurrent, 'hidden value')}.` : ''
  switch (op) {
    case 'set':
      return <Ask review title="Edit the value" verb="Replace" {...send(() => ({ etag, value64: value.edit().value64 }))}
        question={`Replace the value of ${place(view)}? It keeps its ${revisions ? 'lease' : 'expiry'}.${hidden}`}>{value.fields}</Ask>
    case 'expire': {
      const effect = ttl.trim() ? `Have ${place(view)} deleted in ${named(ttl)}?` : `Keep ${place(view)} for ever?`
      const lease = revisions ? `${revisions.lease ? ' It leaves its lease.' : ''} Watchers see a new revision.` : ''
      return (
        <Ask review title="Set the expiry" verb="Set expiry" question={effect + lease + hidden} {...send(() => ({ etag, ttl: ttl.trim() || 'never' }))}>
          <Field label="Expires in" value={ttl} set={setTTL} hint="30s, 1h30m or 7d; empty is never" />
        </Ask>
      )
    }
    case 'delete':
      return <Ask title="Delete the key" verb="Delete permanently" danger {...remove({ etag })}
        question={`Delete ${place(view)}, a ${kindName(type)} of ${sizeText(type, shown.size)}?${hidden}`} />
    case 'add_element':
      return <Ask review title={`Add ${/^e/.test(one) ? 'an' : 'a'} ${one}`} verb="Add" question={`Add this ${one} to ${place(view)}?`}
        {...send(() => ({ type, ...value.edit() }))}>{value.fields}</Ask>
    case 'set_element':
      return <Ask review title={`Edit the ${one}`} verb="Replace" question={`Change ${part}?`}
        {...send(() => ({ ...seen, value64: value.edit().value64 }))}>{value.fields}</Ask>
    case 'delete_element':
      return <Ask title={`Remove the ${one}`} verb="Remove permanently" danger {...remove(seen)}
        question={`Remove ${part}?${shown.size === 1 && type !== 'stream' ? ' This also deletes the key.' : ''}`} />
  }
}

export function NewKey({ view, onClose }: { view: View; onClose(created?: View): void }) {
  const [space, setSpace] = useState(view.space ?? '')
  const [key, setKey] = useState(view.prefix ?? '')
  const [chosen, setChosen] = useState<Kind>('string')
  const [ttl, setTTL] = useState('')
  const [contentType, setContentType] = useState('')
  const ofRedis = space.startsWith('redis:')
  const typed = !ofRedis && space !== etcd
  const type = ofRedis ? chosen : 'string'
  const value = useElement(type, true)
  const created = { space, key: escape(unescape(key)) }
  const act = (_: unknown, repeated: boolean) =>
    storeEdit({ space, key }, { op: 'create', type, ttl: ttl.trim(), content_type: typed ? contentType.trim() : '', ...value.edit() }, repeated)
  return (
    <Ask review title="New key" verb="Create" question={`Create ${place(created)}? An existing key is not overwritten.`} act={act}
      onClose={(done) => onClose(done ? created : undefined)}>
      <Field label="Key" value={key} set={setKey} required />
      {view.space !== etcd && <Field label="In keyspace" value={space} set={setSpace} hint="a new name creates one on disk" required />}
      {ofRedis && (
        <label class="field"><span>Type</span>
          <select aria-label="Type" value={type} onChange={(e) => setChosen(e.currentTarget.value as Kind)}>
            {(Object.keys(elementWords) as Kind[]).map((k) => <option key={k} value={k}>{kindName(k)}</option>)}
          </select>
        </label>
      )}
      {value.fields}
      <Field label="Expires in" value={ttl} set={setTTL} hint="30s, 7d or never; empty follows the keyspace" />
      {typed && <Field label="Content type" value={contentType} set={setContentType} hint="optional, in a declared keyspace" />}
    </Ask>
  )
}
