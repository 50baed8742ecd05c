// The manual's words for what holds request memory. The API has the short names that the labels of metrics have.

const names: Record<string, string> = {
  bodies: 'request bodies', index: 'index caches', keyspaces: 'requests for keys', redis: 'Redis requests', mongo: 'MongoDB requests',
  alertmanager: 'Alertmanager', archive: 'archive reads',
}

export const holderName = (name: string) => names[name] ?? name
