package topics

import (
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/keys/pubsub"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv"
)

func (r *request) refusal(err error) *api.Refusal {
	if large, ok := errors.AsType[*budget.TooLargeError](err); ok {
		return api.RefusalFor(large)
	}
	switch {
	case errors.Is(err, redisdb.ErrNoTopic):
		return api.Refuse(fasthttp.StatusNotFound, "not_found",
			"there is no topic %q: PUT creates it, and so does the first message", r.topic)
	case errors.Is(err, redisdb.ErrNoGroup):
		return api.Refuse(fasthttp.StatusNotFound, "not_found", "the topic %q has no group %q: PUT creates it", r.topic, r.group)
	case errors.Is(err, redisdb.ErrNoMessage):
		return api.Refuse(fasthttp.StatusNotFound, "not_found",
			"the topic %q has no such message: it may have been revived or removed", r.topic)
	case errors.Is(err, redisdb.ErrWrongType):
		return api.Refuse(fasthttp.StatusConflict, "conflict", "the Redis key %q holds something other than a stream", r.topic)
	case errors.Is(err, redisdb.ErrNoMoreIDs), errors.Is(err, redisdb.ErrNotDeadLetter), errors.Is(err, pubsub.ErrUnsafe):
		return api.Refuse(fasthttp.StatusConflict, "conflict", "%v", err)
	case errors.Is(err, redisdb.ErrNoMemory):
		return api.Refuse(fasthttp.StatusInsufficientStorage, "full",
			"the memory for topics is full: give them a retention, or raise redis.max-memory (%v)", err)
	case errors.Is(err, kv.ErrUnconfirmed):
		return api.Unavailable("it is not known whether the request was carried out: %v", err)
	case errors.Is(err, pubsub.ErrUnavailable):
		return api.Unavailable("%v", err)
	}
	return api.RefusalFor(err)
}

func (h *Handler) fail(r *request, err error) {
	refusal := r.refusal(err)
	switch refusal.Status {
	case fasthttp.StatusInternalServerError:
		h.options.Log.Error("request failed", "method", string(r.Method()), "path", string(r.Path()), "error", err)
	case fasthttp.StatusServiceUnavailable:
		r.Response.Header.Set(fasthttp.HeaderRetryAfter, "1")
	}
	if errors.Is(err, kv.ErrNotLeader) {
		r.Response.Header.Set(api.HeaderUndone, "1")
	}
	if !r.IsGet() { // nobody may have read the body
		r.SetConnectionClose()
	}
	api.Send(r.RequestCtx, refusal.Status, refusal.JSON())
}
