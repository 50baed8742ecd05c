// Whether any service reports its requests as OpenTelemetry names them. overview/views/requests.ts reads these metrics.

import { get } from './api'
import { useLookup } from './load'

const histograms = '((http_server(_request)?|rpc_server(_call)?|traces_span_metrics)_duration_(milli)?seconds|duration_milliseconds)(_count)?'

// servedMatchers select the requests that services have handled.
export const servedMatchers = `__name__=~"${histograms}", span_kind=~"SPAN_KIND_SERVER|"`

const listedDays = 7

// useHasApplications is false after a failure, which the page's other requests report.
export const useHasApplications = () => !!useLookup('applications', (signal) => {
  const end = Date.now() / 1000
  return get<string[]>('label/__name__/values', { 'match[]': `{${servedMatchers}}`, start: end - listedDays * 86400, end, limit: 1 }, signal)
}, 30000).data?.length
