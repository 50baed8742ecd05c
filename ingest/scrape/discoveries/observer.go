package discoveries

// Observer receives the errors of one service discovery, so that Varve can show the user why targets are missing.
//
// Most of Prometheus's discoveries write their errors to the logger that they are given. The Kubernetes discovery does
// not, because its client library reports errors through process-wide hooks. Observe connects those hooks to an
// Observer. ingest/scrape/watch.go has the implementation.
type Observer interface {
	// Failed reports that one request has failed. No call follows when a retry succeeds, so the error has to expire by
	// itself.
	Failed(reason string)
	// Unavailable reports that the discovery cannot use its API server. That state lasts until Available is called.
	Unavailable(reason string)
	// Available reports that the API server has responded.
	Available()
}
