// The view that is built in: one machine, as the node exporter reports it.

import { quoted } from '../format'
import type { SavedPanel } from './saved'

// nodeMetric is a metric that every node exporter has.
export const nodeMetric = 'node_cpu_seconds_total'

// named joins expressions, and tells their series apart by a label.
const named = (label: string, all: Record<string, string>) =>
  Object.entries(all).map(([name, expr]) => `label_replace(${expr}, "${label}", "${name}", "", "")`).join('\nor ')

// nodePanels takes the window of the rates. It aggregates with max, since two jobs may scrape one machine.
export function nodePanels(instance: string, window: string): SavedPanel[] {
  const series = (name: string, more = '') => `node_${name}{instance=${quoted(instance)}${more && ', ' + more}}`
  const rate = (name: string, more = '') => `rate(${series(name, more)}[${window}])`
  const disk = (name: string) => `max by (device) (${rate(`disk_${name}_total`, 'device!~"(loop|ram|zram|sr)[0-9]+"')})`
  const net = (name: string) => `max by (device) (${rate(`network_${name}_total`, 'device!~"lo|veth.*"')})`
  const files = (name: string) => `max by (mountpoint) (${series(`filesystem_${name}_bytes`, 'fstype!~"tmpfs|ramfs|squashfs"')})`
  const memory = (name: string) => `max(${series(`memory_${name}_bytes`)})`
  const load = (minutes: number) => `max(${series(`load${minutes}`)})`
  const cpu = 'cpu_seconds_total'
  return [
    {
      title: 'CPU, share of all cores', unit: 'ratio', drawing: 'stacked',
      queries: [`sum by (mode) (${rate(cpu, 'mode!="idle"')})\n/ on () group_left () sum(${rate(cpu)})`],
    },
    {
      title: 'Load', unit: 'short',
      queries: [named('load', { '1m': load(1), '5m': load(5), '15m': load(15), cores: `count(count by (cpu) (${series(cpu)}))` })],
    },
    {
      title: 'Memory', unit: 'bytes',
      queries: [named('memory', {
        used: `${memory('MemTotal')} - ${memory('MemAvailable')}`, total: memory('MemTotal'),
        'swap used': `${memory('SwapTotal')} - ${memory('SwapFree')}`,
      })],
    },
    { title: 'Disks, share of the time busy', unit: 'ratio', queries: [disk('io_time_seconds')] },
    {
      title: 'Disks, throughput', unit: 'bytespersecond',
      queries: [named('io', { read: disk('read_bytes'), written: disk('written_bytes') })],
    },
    {
      title: 'File systems, share used', unit: 'ratio', // As df has it: the blocks that are reserved for root do not count.
      queries: [`1 - ${files('avail')}\n/ (${files('size')} - ${files('free')} + ${files('avail')} > 0)`],
    },
    {
      title: 'Network, throughput', unit: 'bytespersecond',
      queries: [named('io', { received: net('receive_bytes'), sent: net('transmit_bytes') })],
    },
    {
      title: 'Network, errors and drops', unit: 'persecond',
      queries: [named('packets', {
        errors: `${net('receive_errs')} + ${net('transmit_errs')}`, dropped: `${net('receive_drop')} + ${net('transmit_drop')}`,
      })],
    },
  ]
}
