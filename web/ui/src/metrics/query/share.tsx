// A link that shows the same moments tomorrow and in another time zone.

import { useEffect, useRef, useState } from 'preact/hooks'
import { encodeQuery, formatRoute, type QueryState } from '../../shared/route'
import { useChange } from '../../shared/store'
import { fixedMoment, parseTime } from '../../shared/time'

// frozen fixes both ends of the range as of now, and stops the refresh.
export function frozen(state: QueryState, now: number, utc: boolean): QueryState {
  const fix = (text: string) => {
    const at = parseTime(text, now, utc)
    return at === null ? text : fixedMoment(at)
  }
  return { ...state, from: fix(state.from), to: fix(state.to), refresh: '' }
}

type Address = (state: QueryState) => string

export const queryAddress: Address = (state) => formatRoute('query', encodeQuery(state))

// ShareButton also shows the link: over plain HTTP a page has no clipboard.
export function ShareButton({ state, now, utc, address }: { state: QueryState; now: number; utc: boolean; address: Address }) {
  const [shared, setShared] = useState<{ link: string; copied: boolean } | null>(null)
  const field = useRef<HTMLInputElement>(null)
  useChange(state, () => setShared(null))
  useEffect(() => field.current?.select(), [shared])
  const share = async () => {
    const link = location.origin + location.pathname + address(frozen(state, now, utc))
    setShared({ link, copied: (await navigator.clipboard?.writeText(link).then(() => true, () => false)) ?? false })
  }
  return (
    <>
      <button type="button" class="sharing" title="Copy a link with fixed times" onClick={() => void share()}>Share</button>
      {shared && (
        <div class="shared">
          <span role="status">{shared.copied ? 'Copied' : 'Copy this'}</span>
          <input ref={field} readOnly aria-label="Link with fixed times" value={shared.link} />
          <button type="button" aria-label="Hide the link" onClick={() => setShared(null)}>×</button>
        </div>
      )}
    </>
  )
}
