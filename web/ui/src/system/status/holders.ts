// The manual's words for what holds memory. The API and the labels of metrics keep their released names.

const names: Record<string, string> = {
  bodies: 'request bodies', index: 'index caches', keyspaces: 'requests for keys', redis: 'Redis requests', mongo: 'MongoDB requests',
  alertmanager: 'Alertmanager', archive: 'archive reads',
  'samples that wait for their flush': 'samples in memory',
  'blocks of tables': 'block cache',
  'recently read keys': 'key cache',
  'results of queries': 'query cache',
  'series that were found': 'series cache',
  'timestamps of sealed days': 'timestamp cache',
}

export const holderName = (name: string) => names[name] ?? name
