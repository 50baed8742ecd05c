// Keeps a form from saving an expression that the server cannot parse.

import { ApiError, post } from '../shared/api'
import { Mistake } from '../shared/form'
import { beginning } from '../shared/format'
import type { Variable } from '../shared/view'
import { fill, timeless, type Bindings } from './variables'

interface Context { variables?: Variable[]; bindings?: Bindings }

// checkParses fills in the variables and asks the server, which knows its dialect. It spares the texts that are stored already, so that
// a mistake of a program or an import blocks no other change.
export async function checkParses(texts: string[], { variables, bindings }: Context, stored: string[] = []) {
  for (const text of new Set(texts)) {
    if (text.trim() === '' || stored.includes(text)) continue
    await post('parse_query', { query: fill(text, bindings ?? new Map(), timeless, variables).expr }).catch((error) => {
      if (!(error instanceof ApiError) || error.kind !== 'bad_data') throw error
      const hint = bindings || !text.includes('$') ? '' : ' The menus of its variables have not loaded yet.'
      throw new Mistake(`“${beginning(text, 60)}” does not parse: ${error.message.replace('invalid parameter "query": ', '')}${hint}`)
    })
  }
}
