package documents

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/model/document/value"
)

// refusal is an error as it is answered.
type refusal struct {
	status   int
	Status   string `json:"status,omitempty"`
	Kind     string `json:"errorType,omitempty"`
	Message  string `json:"error"`
	Code     int32  `json:"code,omitempty"`
	CodeName string `json:"codeName,omitempty"`
	Path     string `json:"path,omitempty"`
}

func (r *refusal) Error() string { return r.Message }

func refuse(status int, kind, format string, args ...any) *refusal {
	return &refusal{status: status, Status: "error", Kind: kind, Message: fmt.Sprintf(format, args...)}
}

func badRequest(place, format string, args ...any) error {
	return value.Errorf(value.BadValue, place, format, args...)
}

func toRefusal(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if e := value.AsError(err); e != nil && !errors.Is(err, memory.ErrBusy) {
		status, kind := statusForCode(e.Code)
		r := refuse(status, kind, "%v", err)
		r.Code, r.CodeName, r.Path = e.Code, e.Name, e.Path
		return r
	}
	unavailable := func(why string) *refusal { return refuse(fasthttp.StatusServiceUnavailable, "unavailable", "%s", why) }
	_, tooLarge := errors.AsType[*memory.TooLargeError](err)
	switch {
	case errors.Is(err, document.ErrNotFound):
		return refuse(fasthttp.StatusNotFound, "not_found", "there is no such document")
	case errors.Is(err, document.ErrConditionFailed):
		return refuse(fasthttp.StatusPreconditionFailed, "precondition_failed", "the version is not the expected one; read it again")
	case errors.Is(err, kv.ErrFull):
		return refuse(fasthttp.StatusServiceUnavailable, "full", "the disk space reserve is reached: writes are refused until there is space")
	case door.NeedsRepair(err):
		return unavailable(err.Error())
	case errors.Is(err, kv.ErrNotLeader):
		return unavailable("another node takes writes now, or none does yet")
	case errors.Is(err, kv.ErrUnconfirmed):
		return unavailable("the store has not confirmed the write yet: it may still happen")
	case errors.Is(err, txn.ErrBusy):
		return unavailable("other writes wait for the store")
	case errors.Is(err, sse.ErrUnavailable), errors.Is(err, memory.ErrBusy):
		return unavailable(err.Error())
	case errors.Is(err, kv.ErrClosed), errors.Is(err, context.Canceled), errors.Is(err, memory.ErrEnded):
		return unavailable("the server is shutting down")
	case errors.Is(err, context.DeadlineExceeded):
		return refuse(fasthttp.StatusServiceUnavailable, "timeout", "the request took longer than documents.timeout; _explain shows how it reads the collection")
	case tooLarge, errors.Is(err, txn.ErrTooLarge):
		return refuse(fasthttp.StatusRequestEntityTooLarge, "too_large", "%v", err)
	}
	return refuse(fasthttp.StatusInternalServerError, "internal", "%v", err)
}

func statusForCode(code int32) (int, string) {
	switch code {
	case value.NamespaceNotFound, value.IndexNotFound:
		return fasthttp.StatusNotFound, "not_found"
	case value.DuplicateKey, value.NamespaceExists, value.IndexOptionsConflict, value.IndexKeySpecsConflict, value.WriteConflict:
		return fasthttp.StatusConflict, "conflict"
	case value.ChangeStreamHistoryLost, value.QueryPlanKilled:
		return fasthttp.StatusGone, "too_old"
	case value.ObjectTooLarge:
		return fasthttp.StatusRequestEntityTooLarge, "too_large"
	case value.DocumentValidationFailure:
		return fasthttp.StatusUnprocessableEntity, "invalid"
	case value.QueryExceededMemoryLimit, value.ExceededMemoryLimit:
		return fasthttp.StatusUnprocessableEntity, "execution"
	}
	return fasthttp.StatusBadRequest, "bad_data"
}

// fail answers with an error. The fields of done, if it is not nil, say what happened before it.
func (c *call) fail(err error, done any) {
	r := toRefusal(err)
	if errors.Is(err, kv.ErrNotLeader) && !c.wrote {
		c.http.Response.Header.Set(door.HeaderUndone, "1")
	}
	if r.status == fasthttp.StatusServiceUnavailable {
		c.http.Response.Header.Set(fasthttp.HeaderRetryAfter, "5")
	}
	if r.status == fasthttp.StatusInternalServerError {
		c.options.Logger.Error("request failed", "method", string(c.http.Method()), "path", string(c.http.Path()), "error", err)
	}
	body := encode(r)
	if done != nil {
		body = append(append(body[:len(body)-1], ','), encode(done)[1:]...)
	}
	c.send(r.status, body)
}
