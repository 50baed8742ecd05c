package ingest

import (
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

// lostKey is the user value of a request of which something was refused.
type lostKey struct{}

// Lost returns what a door has refused of a request that it has answered. A line that cannot be read
// counts as a sample. The refusal of a whole request counts none.
func Lost(ctx *fasthttp.RequestCtx) series.Refusals {
	lost, _ := ctx.UserValue(lostKey{}).(series.Refusals)
	return lost
}

// noteLost prepares Lost.
func noteLost(ctx *fasthttp.RequestCtx, a *account, err error) {
	var lost series.Refusals
	lost.Merge(a.Refused)
	if a.lines.count > 0 {
		lost.Add("unreadable_line", a.lines.count, 0, 0, func() (string, string) { return "", a.lines.first[0] })
	}
	if reason := reasonOf(err); reason != "" {
		lost.Add(reason, 0, 0, 0, func() (string, string) { return "", err.Error() })
	}
	ctx.SetUserValue(lostKey{}, lost)
}

// reasonOf names the refusal of a whole request. It returns "" for a failure, which refuses nothing.
func reasonOf(err error) series.Reason {
	_, rejected := errors.AsType[rejection](err)
	switch {
	case rejected:
		return "bad_request"
	case errors.Is(err, ErrThrottled):
		return "throttled"
	case errors.Is(err, ErrDenied), errors.Is(err, errLabelChanged):
		return "denied"
	case errors.Is(err, ErrOverloaded):
		return "overloaded"
	case errors.Is(err, kv.ErrFull):
		return "disk_full"
	}
	return ""
}
