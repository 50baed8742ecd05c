// The part of the status page that lists the gaps, and accepts or forgets one.

import { against } from '../../shared/access'
import { Action } from '../../shared/action'
import { change, get, remove, type Access } from '../../shared/api'
import { visible } from '../../shared/format'
import { Prose } from '../../shared/manuallinks'
import type { Gap } from '../../shared/gaps'
import { useData } from '../../shared/load'
import { Card, Long, Problem, Warnings } from '../../shared/parts'
import { gapTimes, gapTitle } from '../../graph/shading'

interface Listed extends Gap { id: string; tenant?: string; text: string; advice?: string; matchers?: string; names?: string[]; accepted?: boolean }

export function GapList({ access, utc }: { access: Access; utc: boolean }) {
  const { data, warnings, error, again } = useData('gaps', (signal) => get<{ gaps: Listed[] }>('gaps', {}, signal), 10000)
  const gaps = data?.gaps ?? []
  return (
    <Card title="Gaps" aside={gaps.length > 0 && <span class="note">{against(access) && `Accept and forget: ${against(access)}`}</span>}>
      <Problem error={error} />
      <Warnings all={warnings} />
      {data && !error && gaps.length === 0 && <p class="note">No gaps were found.</p>}
      {gaps.map((g) => <Row key={g.id + g.state} gap={g} access={access} utc={utc} onChanged={again} />)}
    </Card>
  )
}

const effects = {
  Accept: 'The gap will act as lost: queries stop warning of it, and firing alerts whose series are missing resolve.',
  Forget: 'No query will mention this loss again. The samples do not come back, and this cannot be undone.',
  Reopen: 'The gap will be pending again, and queries will warn of it.',
}

// The server refuses to accept or forget a gap that ends only with its cause.
const endsByItself = (g: Listed) => ['shard', 'detour', 'damage', ...(g.state === 'lost' && !g.accepted ? [] : ['recording', 'owed'])].includes(g.cause)

function Row({ gap: g, access, utc, onChanged }: { gap: Listed; access: Access; utc: boolean; onChanged(): void }) {
  const verb = g.accepted ? 'Reopen' : g.state === 'lost' ? 'Forget' : 'Accept'
  const run = () => (verb === 'Accept' ? change(`admin/gaps/${g.id}/accept`, {}) : remove(`admin/gaps/${g.id}`, {}))
  const facts = [gapTimes(g, utc), g.accepted && 'accepted', g.tenant && g.tenant !== access.tenant && `tenant ${g.tenant}`, `gap ${g.id}`]
  return (
    <div class="gap">
      <p><b>{gapTitle(g)}</b> <span class="note">{visible(facts.filter(Boolean).join(' · '))}</span></p>
      <p>Samples may be missing: {visible(g.text)}. <Prose text={g.advice ?? ''} /></p>
      {(g.names || g.matchers) && <Long text={`${g.names?.join(', ') ?? ''} ${g.matchers ?? ''}`} />}
      {!endsByItself(g) && (g.tenant ? g.tenant === access.tenant : access.wholeNode) && (
        <Action name={`${verb}…`} title={`${verb} the gap`} verb={`${verb} the gap`} danger refusal={against(access)} act={run} onDone={onChanged}
          question={`${verb} the gap ${g.id}, ${gapTimes(g, utc)}? ${effects[verb]}`} />
      )}
    </div>
  )
}
