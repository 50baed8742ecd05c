package mongo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// MongoDB's error codes that only the protocol has. keys/document/value has the others.
const (
	invalidLength        = 16
	protocolError        = 17
	authenticationFailed = 18
	unknownConcern       = 79
	shutdownInProgress   = 91
	unsatisfiableConcern = 100
	conflictingOperation = 117
	commandFailed        = 125
	exceededLimit        = value.ExceededMemoryLimit
	transactionTooOld    = 225
	transactionCommitted = 256
	changeStreamFatal    = 280
	cursorInUse          = 143
	apiVersionError      = 322
	mechanismUnavailable = 334
	unsupportedQuery     = 352
	temporarilyBusy      = 365
	dataCorruption       = 378
	notPrimary           = 10107
	interrupted          = 11601
	leaderChanged        = 11602
	outOfDiskSpace       = 14031
	unknownAccumulator   = 15952
	searchNotEnabled     = 31082
	incompleteWait       = 31368
	unknownStage         = 40324
	missingField         = 40414
	unknownField         = 40415
	cursorOutside        = 50739
	cursorWithin         = 50740
	notRetryable         = 50768
	legacyFind           = 5739101
)

var codeNames = map[int32]string{
	invalidLength: "InvalidLength", protocolError: "ProtocolError", authenticationFailed: "AuthenticationFailed",
	unknownConcern: "UnknownReplWriteConcern", shutdownInProgress: "ShutdownInProgress",
	unsatisfiableConcern: "UnsatisfiableWriteConcern", transactionTooOld: "TransactionTooOld",
	conflictingOperation: "ConflictingOperationInProgress", commandFailed: "CommandFailed", transactionCommitted: "TransactionCommitted",
	document.NoSuchTransaction: "NoSuchTransaction", document.TransactionTooLarge: "TransactionTooLarge",
	document.NotInTransaction: "OperationNotSupportedInTransaction", changeStreamFatal: "ChangeStreamFatalError",
	cursorInUse: "CursorInUse", apiVersionError: "APIVersionError", mechanismUnavailable: "MechanismUnavailable",
	unsupportedQuery: "UnsupportedOpQueryCommand", temporarilyBusy: "TemporarilyUnavailable",
	dataCorruption: "DataCorruptionDetected", notPrimary: "NotWritablePrimary", interrupted: "Interrupted",
	leaderChanged: "InterruptedDueToReplStateChange", outOfDiskSpace: "OutOfDiskSpace",
	searchNotEnabled: "SearchNotEnabled", missingField: "IDLFailedToParse", unknownField: "IDLUnknownField",
}

// messageTextMax bounds the text of an error, which may quote a request.
const messageTextMax = 4 << 10

// The causes for which an operation's context ends.
var (
	errTimeLimit = errors.New("operation exceeded time limit")
	errKilled    = errors.New("operation was interrupted")
)

func errorf(code int32, format string, args ...any) error {
	return &value.Error{Code: code, Name: codeName(code), Message: fmt.Sprintf(format, args...)}
}

func codeName(code int32) string {
	if name, ok := codeNames[code]; ok {
		return name
	}
	return value.CodeName(code)
}

func unsupported(what string) error {
	return value.Lacking(what, errorf(value.NotImplemented, "%s is not supported by Varve", what))
}

func hasCode(err error, code int32) bool {
	e := value.AsError(err)
	return e != nil && e.Code == code
}

// classify gives an error MongoDB's code. Of all codes, only those for a time limit, an
// interruption, a change of the leader and an internal error leave the outcome of a write open.
func classify(err error, applied bool) *value.Error {
	code, text := int32(value.InternalError), strings.ReplaceAll(err.Error(), "\n", ": ")
	unknown := errors.Is(err, kv.ErrUnconfirmed)
	switch e := value.AsError(err); {
	case e != nil && !unknown:
		return e
	case errors.Is(err, errTimeLimit):
		code = value.MaxTimeMSExpired
	case errors.Is(err, errKilled):
		code = interrupted
	case !unknown && (errors.Is(err, kv.ErrNotLeader) || errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen)):
		code = notPrimary
	case unknown, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		code = leaderChanged
	case errors.Is(err, kv.ErrClosed):
		code = shutdownInProgress
	case errors.Is(err, kv.ErrFull):
		code = outOfDiskSpace
	case errors.Is(err, kv.ErrCorrupt):
		code = dataCorruption
	case errors.Is(err, txn.ErrTooLarge):
		code = value.ObjectTooLarge
	case errors.Is(err, txn.ErrBusy):
		code = temporarilyBusy
	}
	if applied {
		text += "; a part of the command may be applied"
		if code == notPrimary || code == shutdownInProgress {
			code = leaderChanged
		}
	}
	return value.AsError(errorf(code, "%s", text))
}

// replyError replaces the reply. Its labels tell drivers what they may send again.
func (r *request) replyError(err error) {
	e := classify(err, r.applied)
	r.out = append(r.out[:r.bodyStart+4], failedField...)
	r.out = appendFields(r.out, errorFields(e, err))
	r.reply("codeName", cmp.Or(codeNames[e.Code], e.Name), "$err", when(r.IsLegacyFind(), e.Error()))
	stateChanged := e.Code == notPrimary || e.Code == leaderChanged || e.Code == shutdownInProgress
	if stateChanged && r.server != nil { // Refuse has no server
		_, counter := r.server.topology.current()
		r.reply("topologyVersion", r.server.topology.version(counter))
	}
	var labels []string
	switch {
	case r.step != nil:
		labels = r.step.labels(e.Code)
	case e.Code == changeStreamFatal:
		labels = append(labels, "NonResumableChangeStreamError")
	case r.command == nil, !stateChanged:
	case r.command.name == "getMore" || r.command.name == "aggregate":
		labels = append(labels, "ResumableChangeStreamError")
	case r.has("txnNumber"):
		labels = append(labels, "RetryableWriteError")
		if e.Code != leaderChanged {
			labels = append(labels, "NoWritesPerformed")
		}
	}
	r.reply("errorLabels", when(labels != nil, labels))
}

// errorFields are what the errors of a command and of a statement have in common.
func errorFields(e *value.Error, cause error) []any {
	text := e.Error()
	fields := []any{"code", e.Code, "errmsg", strings.ToValidUTF8(text[:min(len(text), messageTextMax)], ""), "errInfo", e.Info}
	if d, ok := errors.AsType[*document.DuplicateError](cause); ok {
		pattern, values := d.Key()
		fields = append(fields, "keyPattern", pattern, "keyValue", when(len(values) <= messageTextMax, values))
	}
	return fields
}
