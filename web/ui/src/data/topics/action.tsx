// A button that changes a topic. It is off for a caller who may not write.

import type { ComponentProps } from 'preact'
import { useAccess } from '../../shared/access'
import { Action } from '../../shared/action'

// useForbidden says why the caller may not change topics; it is empty if they may.
export function useForbidden(): string {
  const { data } = useAccess()
  return !data || data.scopes.includes('write') ? '' : `Changes need the scope write, which ${data.user} does not have.`
}

export const TopicAction = (p: ComponentProps<typeof Action>) => <Action {...p} refusal={useForbidden()} />
