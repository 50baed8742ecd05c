// The senders whose samples were refused.

import { get } from './api'
import { useData } from './load'

export interface Refusal {
  user?: string; address?: string; agent?: string; path?: string; job?: string; target?: string
  reason: string; series?: string; detail: string
  samples: number; exemplars?: number; requests: number; first: string; last: string
}

export const useRefused = (every: number) =>
  useData('refused', (signal) => get<{ senders: Refusal[]; forgotten: number }>('status/refused', {}, signal), every)

export const reasonText = (reason: string) => reason.replaceAll('_', ' ')
