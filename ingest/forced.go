package ingest

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

// Forced labels are those that all series of a request get, in place of the sender's own labels of these names.
// They come from the parameter extra_label and from the caller's credentials. Every door sets them before anything
// identifies a series. So limits, HA pairs, sums of deltas, shards and relabelling see only labelled series.

// extraLabelsMax bounds them: each is looked for in every series.
const extraLabelsMax = 100

// tellImport names the forced labels to an import, which reports the series that they merge.
func tellImport(ctx *fasthttp.RequestCtx, forced []labels.Label) {
	if len(forced) == 0 || len(ctx.Request.Header.Peek(remotewrite.HeaderImport)) == 0 {
		return
	}
	pairs := url.Values{}
	for _, l := range forced {
		pairs.Set(l.Name, l.Value)
	}
	ctx.Response.Header.Set(remotewrite.HeaderForcedLabels, pairs.Encode())
}

// forcedLabels returns the forced labels in order of name. It refuses a malformed extra_label. Of two labels with
// one name the last counts, and those of the credentials come last.
func (h *Handler) forcedLabels(ctx *fasthttp.RequestCtx) (set []labels.Label, _ error) {
	for _, arg := range ctx.QueryArgs().PeekMulti("extra_label") {
		switch name, value, ok := strings.Cut(string(arg), "="); {
		case len(arg) == 0:
		case !ok || name == "":
			return nil, bad("extra_label is %.200q, write it as name=value", arg)
		case !utf8.Valid(arg):
			return nil, bad("extra_label is %.200q, which is not valid UTF-8", arg)
		default:
			set = setLabel(set, labels.Label{Name: name, Value: value})
		}
		if len(set) > extraLabelsMax {
			return nil, bad("there are more than %d extra_label", extraLabelsMax)
		}
	}
	if r := restrict.Of(ctx); r != nil {
		r.Labels.Range(func(l labels.Label) { set = setLabel(set, l) })
	}
	return set, h.checkCredentials(ctx)
}

func setLabel(sorted []labels.Label, l labels.Label) []labels.Label {
	at, found := slices.BinarySearchFunc(sorted, l, func(a, b labels.Label) int { return strings.Compare(a.Name, b.Name) })
	if !found {
		return slices.Insert(sorted, at, l)
	}
	sorted[at] = l
	return sorted
}

// errLabelChanged means that a setting would let a restricted caller write the series of others. The operator can
// mend that, so the sender has to keep its samples.
var errLabelChanged = errors.New("the server cannot keep a label that these credentials set")

// checkCredentials fails unless the stored series of a restricted caller will have its labels.
func (h *Handler) checkCredentials(ctx *fasthttp.RequestCtx) error {
	r := restrict.Of(ctx)
	if r == nil {
		return nil
	}
	if r.Labels.IsEmpty() {
		return fmt.Errorf("%w: credentials with match need labels to write", ErrDenied)
	}
	return r.Labels.Validate(func(l labels.Label) error {
		if setting := h.ChangedBy(l.Name); setting != "" {
			return fmt.Errorf("%w: %s may change or remove the label %s; change that setting or the credentials",
				errLabelChanged, setting, l.Name)
		}
		return nil
	})
}

// labelBody returns a request of remote write with the forced labels, in buf.
func (h *Handler) labelBody(w *worker, buf *[]byte, sent Body, forced []labels.Label) (_ Body, err error) {
	*buf, err = w.decoder.Label(*buf, sent.Version, sent.Plain, forced, h.options.DecodedBytesMax)
	return Body{Version: sent.Version, Plain: *buf, Forced: forced, Ask: sent.Ask}, undecodable(err, remotewrite.ErrTooLarge)
}

// sharedLimits words the refusals whose details describe the series of a whole tenant.
var sharedLimits = map[series.Reason]string{
	series.ReasonTooManySeries:   "the tenant is at its limit of series (active-series)",
	series.ReasonTooManyOfMetric: "the metric is at its limit of series (series-per-metric), or a label explodes",
}

// withoutOthers returns the account for a restricted caller, who must learn nothing of other series.
func (a *account) withoutOthers() *account {
	own := &account{lines: a.lines}
	for _, r := range a.Refused.All() {
		if text, shared := sharedLimits[r.Reason]; shared {
			r.Detail = text + "; an operator finds the cause at /api/v1/status/refused"
		}
		own.Refused.Put(r)
	}
	return own
}
