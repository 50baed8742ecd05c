// Keeps a form from saving an expression that the server cannot parse, or a variable whose menu cannot load.

import { ApiError, post } from '../shared/api'
import { Mistake } from '../shared/form'
import { beginning } from '../shared/format'
import type { Variable } from '../shared/view'
import { fill, fillText, timeless, type Bindings } from './variables'

interface Context { variables?: Variable[]; bindings?: Bindings }

const isInvalid = (error: unknown) => error instanceof ApiError && error.kind === 'bad_data'

// checkParses fills in the variables and asks the server, which knows its dialect. It spares the texts that are stored already, so that
// a mistake of a program or an import blocks no other change.
export async function checkParses(texts: string[], { variables, bindings }: Context, stored: string[] = []) {
  for (const text of new Set(texts)) {
    if (text.trim() === '' || stored.includes(text)) continue
    await post('parse_query', { query: fill(text, bindings ?? new Map(), timeless, variables).expr }).catch((error) => {
      if (!isInvalid(error)) throw error
      const hint = bindings || !text.includes('$') ? '' : ' The menus of its variables have not loaded yet.'
      throw new Mistake(`“${beginning(text, 60)}” does not parse: ${error.message.replace('invalid parameter "query": ', '')}${hint}`)
    })
  }
}

// checkMenus also spares what is stored already.
export async function checkMenus(variables: Variable[] = [], bindings: Bindings = new Map(), stored: Variable[] = []) {
  for (const v of variables) {
    if (v.regex && !stored.some(({ regex }) => regex === v.regex) && !compiles(fillText(v.regex, bindings, variables, () => 'value'))) {
      throw new Mistake(`The regex “${beginning(v.regex, 60)}” of the variable ${v.name} is invalid.`)
    }
    if (!v.match || (v.kind ?? 'label') !== 'label' || stored.some(({ match }) => match === v.match)) continue
    const selector = fill(v.match, bindings, timeless, variables).expr
    await post('labels', { 'match[]': selector, start: 0, end: 1, limit: 1 }).catch((error) => {
      if (!isInvalid(error)) throw error
      throw new Mistake(`The variable ${v.name} needs a selector such as up{job="shop"}, and “${beginning(v.match!, 60)}” is none.`)
    })
  }
}

// compiles allows the prefix (?i), as the menus do.
function compiles(regex: string): boolean {
  try {
    return Boolean(new RegExp(regex.replace(/^\(\?i\)/, '')))
  } catch {
    return false
  }
}
