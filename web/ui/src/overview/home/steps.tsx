// What to do first with a server that has no target but itself. A sample that was sent by hand does not hide it.

import { get } from '../../shared/api'
import { Manual } from '../../shared/manuallinks'
import { useLookup } from '../../shared/load'
import { Card } from '../../shared/parts'
import { useStored } from '../../shared/store'

export function FirstSteps() {
  const [hidden, setHidden] = useStored('stepsHidden', false)
  const { data: fresh } = useLookup(hidden ? undefined : 'fresh', async (signal) => {
    const { data } = await get<unknown[]>('series', { 'match[]': 'up{job!="varve"}', limit: 1 }, signal)
    return { data: data.length === 0 }
  })
  if (!fresh) return null
  const server = new URL('.', location.href).href
  return (
    <Card title="First steps" class="steps-first" aside={<button type="button" onClick={() => setHidden(true)}>Hide</button>}>
      <div class="ways">
        <div>
          <h3>Send a sample</h3>
          <pre tabIndex={0}>{`curl -d 'hello 42' \\\n  ${server}api/v1/import/prometheus`}</pre>
          <p>Then <a href="#/query?e0=hello&v0=table">query it</a>, or <a href="#/explore">explore</a> Varve’s own metrics.</p>
        </div>
        <div>
          <h3>Scrape a machine</h3>
          <pre tabIndex={0}>{'scrape_configs:\n  - job_name: node\n    static_configs:\n      - targets: [localhost:9100]\nrules: {host-alerts: true}'}</pre>
          <p>Start Varve with this as <code>--config.file</code>, and open the <a href="#/views?builtin=hosts">table of hosts</a>.</p>
        </div>
        <div>
          <h3>Receive from Prometheus</h3>
          <pre tabIndex={0}>{`remote_write:\n  - url: ${server}api/v1/write`}</pre>
          <p>Add this to <code>prometheus.yml</code>. <code>varve import</code> copies its history.</p>
        </div>
        <div>
          <h3>Receive from OpenTelemetry</h3>
          <pre tabIndex={0}>{`exporters:\n  otlp_http:\n    endpoint: ${server}api/v1/otlp`}</pre>
          <p>Add this to a Collector. For the settings and for SDKs, see <Manual to="metrics/OPENTELEMETRY" />.</p>
        </div>
      </div>
    </Card>
  )
}
