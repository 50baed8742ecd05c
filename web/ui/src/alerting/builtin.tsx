// The built-in alerts that are turned off. They do not run, so the list of rules lacks them.

import { useState } from 'preact/hooks'
import { forbids, useAccess } from '../shared/access'
import { visible } from '../shared/format'
import { useLookup } from '../shared/load'
import { Problem } from '../shared/parts'
import { isBuiltIn, replacesBuiltIn, type Group } from '../shared/rules'
import { listTurnedOff, turnOn } from './ruler'

export function TurnedOff({ groups, onChanged }: { groups: Group[]; onChanged(): void }) {
  const refusal = forbids(useAccess().data, 'write', 'Restoring it')
  const [failure, setFailure] = useState<Error>()
  const running = groups.filter((g) => isBuiltIn(g) || replacesBuiltIn(g)).flatMap((g) => g.rules.map((r) => r.name))
  const { data = [], error, again } = useLookup(running.join() || undefined, listTurnedOff)
  const restore = async (namespace: string, alert: string) => {
    setFailure(await turnOn(namespace, alert).then(() => undefined, (e: Error) => e))
    again()
    onChanged()
  }
  return (
    <>
      {data.map(({ namespace, alert }) => (
        <p key={namespace + alert} class="note">
          The built-in alert <b>{visible(alert)}</b> is turned off.{' '}
          {refusal || <button type="button" aria-label={`Restore ${alert}`} onClick={() => void restore(namespace, alert)}>Restore</button>}
        </p>
      ))}
      <Problem error={failure ?? error} />
    </>
  )
}
