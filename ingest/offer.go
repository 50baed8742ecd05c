package ingest

import (
	"errors"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/series"
)

// ErrUnreadable means that a request is bad as a whole. Options.Forward may return it.
var ErrUnreadable = errors.New("the request cannot be read")

// Body is that of a request of remote write. Its bytes are valid until the request is answered.
type Body struct {
	Version int    // 1 or 2
	Plain   []byte // without compression
	Snappy  []byte // as it was sent; nil if that was another compression, or if there are forced labels
	// Forced are the labels that the door has set on all series of Plain, in order of name.
	Forced []labels.Label
	// Ask makes room for what reading Plain takes, as series.Allowance.Ask does. After its error Forward
	// returns that error, and must have stored nothing.
	Ask func(total int) (room int, err error)
}

// Amounts counts what a request has.
type Amounts struct{ Samples, Histograms, Exemplars int }

// Receipt is what came of a request that Options.Forward took.
type Receipt struct {
	series.Outcome
	Standby Amounts // of the replicas of HA pairs that are not elected
}

// offer reports whether Options.Forward has taken a request, and adds the result to a.
func (h *Handler) offer(ctx *fasthttp.RequestCtx, body Body, a *account) (took bool, err error) {
	if h.options.Forward == nil {
		return false, nil
	}
	r, took, err := h.options.Forward(ctx, body)
	if !took {
		return false, nil
	}
	a.add(series.Refusals{}, r.Outcome)
	a.standby = r.Standby
	if errors.Is(err, ErrUnreadable) {
		err = rejection{fasthttp.StatusBadRequest, err}
	}
	return true, err
}
