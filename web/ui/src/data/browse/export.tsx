// Saves all results of a query or a pipeline. The file is saved only when its last byte has arrived.

import { useEffect, useState } from 'preact/hooks'
import { ApiError } from '../../shared/api'
import { formatNumber, visible } from '../../shared/format'
import { download, Problem, Warnings } from '../../shared/parts'
import { askQuery, type Finding } from './document'

export async function fetchExport(view: Finding, format: 'json' | 'csv', signal: AbortSignal) {
  const response = await askQuery(view, '_export', { format, whole: 'true', canonical: format === 'json' ? 'true' : '' }, signal)
  const file = await response.blob().catch(() => {
    const advice = "The server's log has the reason, unless the network failed or the browser ran out of space. Try varve docs export."
    throw new ApiError(`The export was interrupted, so no file was saved. ${advice}`, 'network', 0)
  })
  return { file, warning: response.headers.get('Varve-Warning') }
}

export function Export({ view }: { view: Finding }) {
  const [state, setState] = useState<{ control?: AbortController; saved?: string; warning?: string | null; error?: Error }>({})
  useEffect(() => () => state.control?.abort(), [state.control])
  const save = async (format: 'json' | 'csv') => {
    const [control, name] = [new AbortController(), `${view.collection}.${format}`]
    setState({ control })
    try {
      const { file, warning } = await fetchExport(view, format, control.signal)
      download(name, file.type, file)
      setState({ saved: `${visible(name)} has all results, ${formatNumber(file.size, 'bytes')}.`, warning })
    } catch (error) {
      if (!control.signal.aborted) setState({ error: error as Error })
    }
  }
  return (
    <>
      <div class="toolbar slim">
        <button type="button" onClick={() => save('json')}>Export JSON</button>
        <button type="button" onClick={() => save('csv')}>Export CSV</button>
        <span class="note" role="status">{state.control ? <><span class="spinner" /> Exporting…</> : state.saved}</span>
        {state.control && <button type="button" onClick={() => setState({})}>Cancel</button>}
      </div>
      <Problem error={state.error} />
      {state.warning && <Warnings all={[state.warning]} />}
    </>
  )
}
