// What takes the space of the data folder.

import { formatNumber } from '../../shared/format'
import { Card, Problem } from '../../shared/parts'
import '../../shared/operate.css'

const purposes = [
  ['partitionBytes', 'In partitions', 'Samples, their index and downsampled windows.'],
  ['logBytes', 'WAL', 'The write-ahead log. Its files are allocated ahead and reused, so they use space on an idle node too.'],
  ['ballastBytes', 'Ballast', 'The file BALLAST. The node frees it when the disk is full, so that deletions still work.'],
  ['otherTableBytes', 'Other data', 'Keyspaces, metadata, merged months, and deleted data that waits for Pebble’s compaction.'],
  ['snapshotBytes', 'Snapshots', 'Files that only snapshots hold. Delete a snapshot’s directory to free them.'],
  ['damagedBytes', 'Damaged tables', 'Tables that were set aside in store/damaged.'],
  ['otherFileBytes', 'Other files', 'The store’s manifest, temporary files, and anything else in the directory.'],
] as const

export type DiskStatus = Record<(typeof purposes)[number][0] | 'totalBytes', number>

export function Folder({ disk, error }: { disk?: DiskStatus; error?: Error }) {
  return (
    <Card title="Data directory">
      <Problem error={error} />
      {disk && (
        <table class="result folder" aria-label="Data directory">
          <thead class="unseen"><tr><th>Purpose</th><th>Bytes</th><th>Share</th></tr></thead>
          <tbody>
            {purposes.filter(([key]) => disk[key] > 0).map(([key, name, meaning]) => (
              <tr key={key}>
                <td><b>{name}</b> <span class="note">{meaning}</span></td>
                <td class="number">{formatNumber(disk[key], 'bytes')}</td>
                <td class="timeline"><div class="bar" style={{ width: `${(disk[key] / disk.totalBytes) * 100}%` }} /></td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  )
}
