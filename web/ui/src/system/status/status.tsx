// The status page: which program runs, with which limits and settings, and how samples come and go.

import { ofNode, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { Damaged, Repairs } from './damage'
import { Forwarding } from './forward'
import { GapList } from './gaplist'
import { goLimit, Memory, MemoryReason } from './memory'
import { OmittedConfiguration } from '../../shared/omitted'
import { Pairs } from './pairs'
import { useData, useLookup } from '../../shared/load'
import { Facts, Problem } from '../../shared/parts'
import type { Route } from '../../shared/route'
import { Settings, useSettings } from './settings'
import { useUTC } from '../../shared/store'
import { Takeover } from './takeover'
import { toSecond } from '../../shared/time'

type Facts = Record<string, string | number | boolean>

export function StatusPage({ route }: { route: Route }) {
  const [utc] = useUTC()
  const { data: access } = useAccess()
  const build = useLookup('build', (signal) => get<Facts>('status/buildinfo', {}, signal))
  const run = useData('runtime', (signal) => get<Facts>('status/runtimeinfo', {}, signal), 10000)
  const settings = useSettings()
  const paired = Boolean(settings.data?.settings.find((s) => s.name === 'ha.replica-label')?.value)
  const r = run.data
  const time = toSecond(utc)
  const when = (v: unknown) => (v ? time(String(v)) : '–')
  return (
    <>
      <Problem error={run.error ?? build.error} />
      {r && <Facts rows={[
        ['Version', String(build.data?.varveVersion ?? '')], ['Started', when(r.startTime)], ['Go', String(build.data?.goVersion ?? '')],
        ['CPUs', String(r.GOMAXPROCS)], ['Memory limit of Go', goLimit(Number(r.GOMEMLIMIT))], ['Goroutines', String(r.goroutineCount)],
        ['Retention', String(r.storageRetention)], ['Configuration', r.reloadConfigSuccess ? `read ${when(r.lastConfigTime)}` : 'the last reload failed'],
      ]} />}
      {r && access?.wholeNode && <MemoryReason goBytes={Number(r.GOMEMLIMIT)} />}
      {access && <GapList access={access} utc={utc} />}
      <OmittedConfiguration />
      {access?.wholeNode && <><Takeover /><Forwarding configured={/^remote_write:/m.test(settings.data?.sections ?? '')} when={time} /></>}
      {access && <Pairs configured={paired} when={time} />}
      {access?.wholeNode && <><Damaged since={when(r?.startTime)} utc={utc} /><Repairs utc={utc} /><Memory /></>}
      {access && !access.wholeNode && <p class="note">{ofNode(access, 'Memory and damage are')}</p>}
      <Settings route={route} loaded={settings} />
    </>
  )
}
