// Finds the hosts that share an instance. The built-in views need further labels for them.

import { get, queryInstant, type Labels } from '../../shared/api'
import { series } from '../../shared/data'
import { labelsApart } from '../../graph/identity'
import { variableName, variableParameter } from '../../graph/saved'
import { fill } from '../../graph/variables'
import { hostStates, jobDays, nodeMetric } from './node'

// Hosts has the first instance of the range, the labels of hosts, and the hosts that share an instance at its end.
export interface Hosts { first?: string; labels: string[]; twins: Labels[] }

export async function findHosts(fromMs: number, toMs: number, signal: AbortSignal): Promise<{ data: Hosts }> {
  const recent = { 'match[]': 'node_load1', start: Math.min(fromMs, toMs - jobDays * 86400e3) / 1000, end: toMs / 1000 }
  const [instances, jobs, labels] = await Promise.all([
    get<string[]>('label/instance/values', { ...recent, 'match[]': nodeMetric, start: fromMs / 1000 }, signal),
    get<string[]>('label/job/values', recent, signal),
    get<string[]>('labels', recent, signal),
  ])
  const all = fill(hostStates, new Map([['job', jobs.data]])).expr
  const { data } = await queryInstant(`(${all}) and on (instance) count by (instance) (${all}) > 1`, toMs, signal, 0, 'promql')
  return { data: { first: instances.data[0], labels: labels.data, twins: series(data).map((s) => s.metric) } }
}

// chosenTwin returns the further labels of the one host that an address means. A label that the host lacks is empty.
export function chosenTwin({ first, labels, twins }: Hosts, address: URLSearchParams): Labels {
  const instance = (address.get(variableParameter('instance')) ?? address.get('instance')) || first
  let left = twins.filter((host) => host.instance === instance)
  const chosen: Labels = {}
  const given = (label: string) => address.get(variableParameter(variableName(label)))
  // The view of a host that has fallen silent must not turn to the one that is left. A row's job may be any service's.
  const named = labels.filter((label) => !['__name__', 'instance', 'job'].includes(label) && given(label))
  for (const label of [...new Set([...labelsApart(twins), ...named])].sort()) {
    const values = [...new Set(left.map((host) => host[label] ?? ''))].sort()
    if (values.length < 2 && !named.includes(label)) continue
    chosen[label] = given(label) || values[0]
    left = left.filter((host) => (host[label] ?? '') === chosen[label])
  }
  return chosen
}
