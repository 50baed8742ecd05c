// The part of the status page about the history that varve prometheus copies from Prometheus's data folder.

import { get } from '../../shared/api'
import { count, counted, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card } from '../../shared/parts'

type Status = { state: 'none' } | {
  state: 'copying' | 'waiting' | 'done'; folder: string; parts: number; pending: number; percent: number; part?: string; error?: string
  samples: number // since the node's start
  lost: { reason: string; count: number; example: string; when?: string }[]
}

const badges = { copying: 'unknown', waiting: 'failed', done: 'done' }

export function Takeover() {
  const { data: t } = useData('takeover', (signal) => get<Status>('status/takeover', {}, signal), 5000)
  if (!t || t.state === 'none') return null
  const figures = [
    `${count(t.parts - t.pending)} of ${counted(t.parts, 'part')}`, t.state !== 'done' && `${t.percent} % of the bytes`,
    t.samples > 0 && `${counted(t.samples, 'sample')} since the start`, t.part && `at ${visible(t.part)}`,
  ]
  return (
    <Card title="History of Prometheus" class="takeover" aside={<em class={`state ${badges[t.state]}`}>{t.state}</em>}>
      <div class="running">
        <code>{visible(t.folder)}</code>
        <span class="cost">{figures.filter(Boolean).join(', ')}</span>
        {t.state !== 'done' && <>
          <progress max={100} value={t.percent} aria-label="Copied" />
          <span class="note">The newest data comes first. Until the copy is done, queries may lack older samples.</span>
        </>}
        {(t.error || t.lost.length > 0) && (
          <ul class="remarks">
            {t.error && <li class="bad">The copy waits: {visible(t.error)}</li>}
            {t.lost.map((l) => <li key={l.reason} class="warn">{visible(`Not copied: ${[l.reason, l.count > 1 && `${count(l.count)} times`, l.when].filter(Boolean).join(', ')}: ${l.example}`)}</li>)}
          </ul>
        )}
      </div>
    </Card>
  )
}
