// Package keys stores keys, documents and topics, and serves them over HTTP and the protocols of
// Redis, MongoDB and etcd. All code is in its children, which import nothing of metrics.
//
// Protocols:
//
//   - api: HTTP, Redis, MongoDB and etcd
//   - resp, rdb: Redis's formats for the wire and for files
//
// Data models, which know no protocol:
//
//   - record, blob: keys on disk, and their large values
//   - redisdb, persist: Redis's types in memory, and their log
//   - pubsub: topics
//   - document: collections, indexes and MongoDB's query language
//   - mvcc: etcd's keys, with their history
//   - policy: the policies of keyspaces
//   - hot: hot keys and rates
//
// Keys on several nodes:
//
//   - unit: the keys that a shard serves
//   - commit: transactions over shards
//   - crdt: keys that several sites write
//   - antientropy: pulling those keys from the other sites
//   - quorum: the nodes of one cluster as such sites
package keys
