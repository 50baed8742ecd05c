package keys

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
)

// refusal is an error that is answered with a status of its own.
type refusal struct {
	status int
	kind   string
	detail string
}

func (r *refusal) Error() string { return r.detail }

func refuse(status int, kind, format string, args ...any) error {
	return &refusal{status, kind, fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return refuse(fasthttp.StatusBadRequest, "bad_data", format, args...)
}

func methodNotAllowed(ctx *fasthttp.RequestCtx, allowed string) error {
	ctx.Response.Header.Set(fasthttp.HeaderAllow, allowed)
	return refuse(fasthttp.StatusMethodNotAllowed, "method_not_allowed", "%s is not one of %s", ctx.Method(), allowed)
}

// placedError is an error of a cluster that says which nodes it is about.
type placedError interface {
	error
	Where() string
}

// refusalOf finds the answer to an error.
func refusalOf(err error) *refusal {
	if r := refusalOfClient(err); r != nil {
		if at, ok := errors.AsType[*record.OperationError](err); ok {
			return &refusal{r.status, r.kind, fmt.Sprintf("operation %d: %s", at.Operation, r.detail)}
		}
		return r
	}
	switch {
	case errors.Is(err, kv.ErrFull):
		where := ""
		if nodes, ok := errors.AsType[placedError](err); ok {
			where = " " + nodes.Where()
		}
		return &refusal{fasthttp.StatusServiceUnavailable, "full", "the disk space reserve is reached" + where + ": writes are refused until there is space"}
	case errors.Is(err, record.ErrBusy), errors.Is(err, txn.ErrBusy):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", "nothing was written: other writes wait for the store"}
	case door.NeedsRepair(err):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", err.Error()}
	case errors.Is(err, kv.ErrNotLeader):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", "nothing was written: another node takes writes now, or none does yet"}
	case errors.Is(err, record.ErrUnknown), errors.Is(err, kv.ErrUnconfirmed):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", "the store has not confirmed the write yet: it may still happen"}
	case errors.Is(err, sse.ErrUnavailable), errors.Is(err, ErrUnavailable):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", err.Error()}
	case errors.Is(err, ErrNoMemory):
		return &refusal{fasthttp.StatusInsufficientStorage, "full", err.Error()}
	case errors.Is(err, record.ErrTooLarge), errors.Is(err, txn.ErrTooLarge):
		return &refusal{fasthttp.StatusRequestEntityTooLarge, "too_large", err.Error()}
	case errors.Is(err, policy.ErrInvalid):
		return &refusal{fasthttp.StatusBadRequest, "bad_data", err.Error()}
	case errors.Is(err, record.ErrConflict):
		return &refusal{fasthttp.StatusConflict, "conflict", err.Error()}
	case errors.Is(err, changes.ErrTooOld):
		return &refusal{fasthttp.StatusGone, "too_old", err.Error() + "; list the keys again, and watch from the position of that list"}
	case errors.Is(err, kv.ErrClosed):
		return &refusal{fasthttp.StatusServiceUnavailable, "unavailable", "the server is shutting down"}
	}
	return &refusal{fasthttp.StatusInternalServerError, "internal", err.Error()}
}

// refusalOfClient finds the answer to an error that the request has brought about, or nil.
func refusalOfClient(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if twice, ok := errors.AsType[*record.RepeatedError](err); ok {
		return &refusal{fasthttp.StatusBadRequest, "bad_data", fmt.Sprintf("the key is written by operation %d too", twice.First)}
	}
	failed, ok := errors.AsType[*record.ConditionError](err)
	if !ok {
		return nil
	}
	header, state := fasthttp.HeaderIfMatch, "there is no such key"
	if failed.NoneMatch {
		header = fasthttp.HeaderIfNoneMatch
	}
	if failed.Prefix {
		state = "the entity tag of the keys under the prefix is " + failed.Present
	} else if failed.Present != "" {
		state = "the key's entity tag is " + failed.Present
	}
	return &refusal{fasthttp.StatusPreconditionFailed, "precondition_failed", header + " fails: " + state}
}

// retryAfterSeconds is what clients are told to wait, as everywhere in the server.
const retryAfterSeconds = "5"

func (h *Handler) fail(ctx *fasthttp.RequestCtx, err error) {
	r := refusalOf(err)
	if errors.Is(err, kv.ErrNotLeader) {
		ctx.Response.Header.Set(door.HeaderUndone, "1")
	}
	if r.status >= fasthttp.StatusInternalServerError && r.status != fasthttp.StatusInsufficientStorage {
		h.options.Log.Error("request failed", "method", string(ctx.Method()), "path", string(ctx.Path()), "error", err)
	}
	if r.status == fasthttp.StatusServiceUnavailable {
		ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, retryAfterSeconds)
	}
	answer(ctx, r.status, r.body())
}

func (r *refusal) body() []byte {
	text := append([]byte(`{"status":"error","errorType":`), strconv.AppendQuote(nil, r.kind)...)
	return append(append(append(text, `,"error":`...), quoteJSON(r.detail)...), "}\n"...)
}
