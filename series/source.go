package series

// Source says where the samples of a batch come from, and so where they may be forwarded.
type Source uint8

const (
	// FromClient marks what was sent, imported or scraped. Destinations and regions get it.
	FromClient Source = iota
	// FromPeer marks what another region has sent. Nobody gets it, so it cannot go round.
	FromPeer
	// FromLocal marks what each region makes for itself, such as the results of rules. Regions do not get it.
	FromLocal
)

// History is a flag beside a Source. It marks an import or a takeover. A destination gets no such sample from
// before its first configuration.
const History Source = 4

// Filled is a flag beside a Source. It marks the samples with which the standby of an HA pair fills holes.
// They are late by nature, so a destination may refuse them.
const Filled Source = 8

// Base returns a source without its flags.
func (s Source) Base() Source { return s &^ (History | Filled) }
