// The built-in alerts that are turned off. They do not run, so the list of rules lacks them.

import { forbids, useAccess } from '../shared/access'
import { useSaves } from '../shared/form'
import { visible } from '../shared/format'
import { useLookup, useOld } from '../shared/load'
import { Problem } from '../shared/parts'
import { isBuiltIn, replacesBuiltIn, type Group } from '../shared/rules'
import { listTurnedOff, turnOn } from './ruler'

export function TurnedOff({ groups, onChanged }: { groups: Group[]; onChanged(): void }) {
  const refusal = forbids(useAccess().data, 'write', 'Restoring it')
  const restoring = useSaves()
  const old = useOld()
  const running = groups.filter((g) => isBuiltIn(g) || replacesBuiltIn(g)).flatMap((g) => g.rules.map((r) => r.name))
  const { data = [], error, again } = useLookup(running.join() || undefined, listTurnedOff)
  // The second half of a double click would meet the next alert, which has moved up.
  const restore = (e: MouseEvent, namespace: string, alert: string) => e.detail < 2 && restoring.run(alert, () => turnOn(namespace, alert).finally(() => {
    again()
    onChanged()
  }))
  return (
    <>
      {data.map(({ namespace, alert }) => (
        <p key={namespace + alert} class="note">
          The built-in alert <b>{visible(alert)}</b> is turned off.{' '}
          {refusal || <button type="button" aria-label={`Restore ${alert}`} disabled={old} onClick={(e) => restore(e, namespace, alert)}>Restore</button>}
        </p>
      ))}
      <Problem error={restoring.error ?? error} />
    </>
  )
}
