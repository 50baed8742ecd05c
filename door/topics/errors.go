package topics

import (
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/memory"
	"github.com/varve-db/varve/model/pubsub"
)

// refusal is an error with its answer.
type refusal struct {
	status  int
	Status  string `json:"status"`
	Kind    string `json:"errorType"`
	Message string `json:"error"`
}

func (r *refusal) Error() string { return r.Message }

func refuse(status int, kind, format string, args ...any) *refusal {
	return &refusal{status, "error", kind, fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return refuse(fasthttp.StatusBadRequest, "bad_data", format, args...)
}

func tooLarge(format string, args ...any) error {
	return refuse(fasthttp.StatusRequestEntityTooLarge, "too_large", format, args...)
}

func (r *request) refusal(err error) *refusal {
	if known, ok := errors.AsType[*refusal](err); ok {
		return known
	}
	if large, ok := errors.AsType[*budget.TooLargeError](err); ok {
		return refuse(fasthttp.StatusRequestEntityTooLarge, "too_large", "%v", large)
	}
	switch {
	case errors.Is(err, memory.ErrNoTopic):
		return refuse(fasthttp.StatusNotFound, "not_found", "there is no topic %q: PUT creates it, and so does the first message", r.topic)
	case errors.Is(err, memory.ErrNoGroup):
		return refuse(fasthttp.StatusNotFound, "not_found", "the topic %q has no group %q: PUT creates it", r.topic, r.group)
	case errors.Is(err, memory.ErrWrongType):
		return refuse(fasthttp.StatusConflict, "conflict", "the Redis key %q holds something other than a stream", r.topic)
	case errors.Is(err, memory.ErrNoMoreIDs), errors.Is(err, pubsub.ErrUnsafe):
		return refuse(fasthttp.StatusConflict, "conflict", "%v", err)
	case errors.Is(err, memory.ErrNoMemory):
		return refuse(fasthttp.StatusInsufficientStorage, "full", "the memory for topics is full: give them a retention, or raise redis.max-memory (%v)", err)
	case errors.Is(err, kv.ErrUnconfirmed):
		return refuse(fasthttp.StatusServiceUnavailable, "unavailable", "it is not known whether the request was carried out: %v", err)
	case errors.Is(err, pubsub.ErrUnavailable), errors.Is(err, sse.ErrUnavailable):
		return refuse(fasthttp.StatusServiceUnavailable, "unavailable", "%v", err)
	}
	return refuse(fasthttp.StatusInternalServerError, "internal", "%v", err)
}

func (h *Handler) fail(r *request, err error) {
	answer := r.refusal(err)
	switch answer.status {
	case fasthttp.StatusInternalServerError:
		h.options.Log.Error("request failed", "method", string(r.Method()), "path", string(r.Path()), "error", err)
	case fasthttp.StatusServiceUnavailable:
		r.Response.Header.Set(fasthttp.HeaderRetryAfter, "1")
	}
	if errors.Is(err, kv.ErrNotLeader) {
		r.Response.Header.Set(door.HeaderUndone, "1")
	}
	if !r.IsGet() { // nobody may have read the body
		r.SetConnectionClose()
	}
	_ = r.answer(answer.status, answer) // strings always encode
}
