// The state of the explore page, which is all in the address.

import type { Labels } from '../api'

export interface Place {
  job: string; search: string; prefix: string; range: string
  all: boolean // the metrics of every job
  metric: string
  labels: Labels // narrow the metric
  by: string // the label whose values each have a graph
}

export const ranges = ['15m', '1h', '6h', '1d', '7d', '30d', '90d']

// noMetric is the change that leads back to the grid.
export const noMetric = { metric: '', labels: {}, by: '' }

export const narrowing = ({ job, labels }: Place): Labels => ({ ...(job ? { job } : {}), ...labels })

// The address has a label that narrows the metric as label.NAME=VALUE.
export function decode(p: URLSearchParams): Place {
  const given = (name: string) => p.get(name) ?? ''
  const labels = [...p].filter(([k]) => k.startsWith('label.')).map(([k, v]) => [k.slice('label.'.length), v])
  return {
    job: given('job'), search: given('search'), prefix: given('prefix'), metric: given('metric'), by: given('by'), all: p.has('all'),
    range: ranges.find((r) => r === p.get('range')) ?? '1h', labels: Object.fromEntries(labels) as Labels,
  }
}

export function encode({ all, range, labels, ...texts }: Place): URLSearchParams {
  const named = Object.entries({ ...texts, all: all ? '1' : '', range: range === '1h' ? '' : range })
  return new URLSearchParams([...named.filter(([, v]) => v !== ''), ...Object.entries(labels).map(([k, v]) => ['label.' + k, v])])
}
