// Explosions of series. They have a request of their own, since an explosion makes the other figures slow.

import { get } from '../../shared/api'
import { visible } from '../../shared/format'
import type { Finding, Report } from '../../shared/report'
import { Prose } from '../../shared/manuallinks'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'

const load = (signal: AbortSignal) => get<Report>('status/health', { only: 'series', timeout: '2s' }, signal)

export function Culprits() {
  const { data, error } = useData('culprits', load, 5000)
  const findings = data?.parts.find((p) => p.name === 'series')?.findings ?? []
  return <><Problem error={error} />{findings.map((f) => <Culprit key={`${f.tenant} ${f.text}`} {...f} />)}</>
}

function Culprit({ figure, text, tenant, since, details = [], rule, advice }: Finding) {
  const [utc] = useUTC()
  const facts = [tenant && tenant !== 'anonymous' && `tenant ${tenant}`, since && `since ${formatTime(Date.parse(since), utc)}`]
  return (
    <Card title={figure ?? 'The list of cardinality explosions did not load'} class="culprit" aside={<span class="note">{facts.filter(Boolean).join(', ')}</span>}>
      <p><strong>{visible(text)}</strong></p>
      {details.map((d) => <p key={d.text}>{visible(d.text)}</p>)}
      {rule && <pre class="drop-rule">- {rule}</pre>}
      {advice && <p class="note"><Prose text={advice} /></p>}
    </Card>
  )
}
