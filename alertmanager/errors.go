package alertmanager

import "errors"

var (
	// ErrCorrupt means that a stored row cannot be decoded.
	ErrCorrupt = errors.New("damaged row of the Alertmanager")
	// ErrInactive means that this node does not lead, or is stopping.
	ErrInactive = errors.New("the Alertmanager does not run on this node now")
	// ErrUnsaved means that a change is in force but not in the store yet.
	ErrUnsaved = errors.New("the change is in force, but not stored yet, so a restart may undo it")

	errBusy = errors.New("too many requests to the Alertmanager at once")
)
