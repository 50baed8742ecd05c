package remotewrite

// HeaderImport marks a request as history, which takes no part in the election of an HA pair. If the request
// has series of a pair, HeaderReplicaLabel in the response names the label that they have kept.
const (
	HeaderImport       = "X-Varve-Import"
	HeaderReplicaLabel = "X-Varve-Replica-Label"
)
