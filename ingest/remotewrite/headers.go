package remotewrite

// HeaderImport marks a request as history, which takes no part in the election of an HA pair. If the request
// has series of a pair, HeaderReplicaLabel in the response names the label that they have kept.
const (
	HeaderImport       = "X-Varve-Import"
	HeaderReplicaLabel = "X-Varve-Replica-Label"
)

// ImportChecked as the value of HeaderImport has the server refuse the samples that lose to stored values. With any
// other value the greater sample wins without a word, as corrections and backfills need it.
const ImportChecked = "checked"

// HeaderForwardedBy marks what another Varve forwards; see forward.HeaderForwardedBy. That one has acknowledged
// the samples and may repeat them, so none is refused as a duplicate.
const HeaderForwardedBy = "X-Varve-Forwarded-By"

// HeaderForcedLabels in the response to an import has the labels that the server sets on every series, encoded as a URL's query.
const HeaderForcedLabels = "X-Varve-Forced-Labels"

// HeaderRefused in the response to an import counts what the server has refused for each reason, encoded as a URL's query.
const HeaderRefused = "X-Varve-Refused"
