package region

import (
	"errors"

	"github.com/varve-db/varve/cluster/call"
)

// Error is an error that keeps its code on the way to the caller, where errors.Is compares the codes.
// Of a handler's other errors only the text arrives.
type Error = call.Error

// codeNotLeader is the code of ErrNotLeader.
const codeNotLeader = "region-not-leader"

// What callers branch on. After all but ErrUnanswered the peer has done nothing.
var (
	// ErrUnreachable means that nothing was sent.
	ErrUnreachable = errors.New("the region cannot be reached")
	// ErrUnavailable means that the peer cannot serve the request at present. Handlers may wrap it.
	ErrUnavailable error = &Error{Code: "region-unavailable", Text: "the region cannot serve the request now"}
	// ErrForbidden means that the peer's settings do not allow the request. Handlers may wrap it.
	ErrForbidden error = &Error{Code: "region-forbidden", Text: "the region refuses the request"}
	// ErrWithheld means that a former writer keeps a tenant's history from the caller, until an operator overrules it.
	ErrWithheld error = &Error{Code: "history-withheld", Text: "the history is withheld"}
	// ErrUnanswered means that the request may have been carried out or not.
	ErrUnanswered error = &Error{Code: "region-unanswered", Text: "the region did not respond"}
	// ErrNotLeader is for a handler that has done and sent nothing because its node has lost the lead, or
	// its shard the data. The link routes the request again, and at last returns ErrUnavailable.
	ErrNotLeader error = &Error{Code: codeNotLeader, Text: "the node does not lead"}
)
