// Which built-in dashboards have series to show. overview/views/requests.ts reads the requests that services report as OpenTelemetry names them.

import { get } from './api'
import { useLookup } from './load'

const histograms = '((http_server(_request)?|rpc_server(_call)?|traces_span_metrics)_duration_(milli)?seconds|duration_milliseconds)(_count)?'

// servedMatchers select the requests that services have handled.
export const servedMatchers = `__name__=~"${histograms}", span_kind=~"SPAN_KIND_SERVER|"`

const listedDays = 7

// useHasSeries is false after a failure, which the page's other requests report.
const useHasSeries = (selector: string) => !!useLookup(selector, (signal) => {
  const end = Date.now() / 1000
  return get<string[]>('label/__name__/values', { 'match[]': selector, start: end - listedDays * 86400, end, limit: 1 }, signal)
}, 30000).data?.length

export const useHasApplications = () => useHasSeries(`{${servedMatchers}}`)
export const useHasKubernetes = () => useHasSeries('kube_pod_owner')
