// What the configuration file asks for and this server leaves out.

import { get } from './api'
import { visible } from './format'
import { useData } from './load'
import { Card, Problem } from './parts'
import './operate.css'

interface Omission { name: string; file: string; line: number; reason: string }

const useOmitted = () => useData('omitted', (signal) => get<{ jobs: Omission[]; sections: Omission[] }>('status/omitted', {}, signal), 10000)

export function OmittedJobs() {
  const { data, error } = useOmitted()
  return <Omissions title="Jobs with missing targets" list={data?.jobs ?? []} error={error} note="The missing targets are not scraped and have no series up. All other targets are scraped." />
}

export function OmittedConfiguration() {
  const { data, error } = useOmitted()
  const list = data ? [...data.sections, ...data.jobs.map((job) => ({ ...job, name: `job ${job.name}` }))] : []
  return <Omissions title="Left out of the configuration" list={list} error={error} note="Everything else is in force. varve check-config --config.strict refuses such a file." />
}

function Omissions({ title, list, note, error }: { title: string; list: Omission[]; note: string; error?: Error }) {
  if (list.length === 0) return <Problem error={error} />
  return (
    <Card title={title} class="omitted">
      <ul>{list.map((o, i) => <li key={i}><b>{visible(o.name)}</b> {o.line > 0 && <span class="note">{visible(o.file)}:{o.line}</span>}<div>{visible(o.reason)}</div></li>)}</ul>
      <p class="note">{note}</p>
    </Card>
  )
}
