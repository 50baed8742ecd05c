package discoveries

// Observer hears of the errors of a discovery that does not write them to its own log.
type Observer interface {
	// Failed reports that one attempt has failed. No call reports that a later one has succeeded.
	Failed(reason string)
	// Unavailable reports that the discovery's server does not serve it. That holds until Available.
	Unavailable(reason string)
	// Available reports that the server has responded.
	Available()
}
