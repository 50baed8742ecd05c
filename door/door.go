// Package door holds what all protocols share. Its children are the protocols.
package door

import "errors"

// HeaderUndone marks the answers to writes that were surely not carried out, since another node
// leads: whoever has passed one on may try there.
const HeaderUndone = "Varve-Undone"

// damagedError is an error of a cluster's member whose own copy is damaged.
type damagedError interface {
	error
	NeedsRepair()
}

// NeedsRepair reports whether err is due to damage that other nodes do not have.
func NeedsRepair(err error) bool {
	_, damaged := errors.AsType[damagedError](err)
	return damaged
}
