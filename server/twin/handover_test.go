package twin

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
)

// handovers amend the stale markers that Prometheus writes for the old loop of a target that changes its shard.
// Varve writes them half an interval after the second scrape, not a tenth. It spares the series that the page has
// with their own timestamps, then and an interval later.
type handovers struct {
	w         *twins
	to        storage.AppendableV2
	alive     context.Context
	byAddress sync.Map // the last handover of each target
}

type handover struct {
	at       time.Time
	interval time.Duration
}

func (h *handovers) AppenderV2(ctx context.Context) storage.AppenderV2 {
	return handoverAppender{h.to.AppenderV2(ctx), h}
}

type handoverAppender struct {
	storage.AppenderV2
	handovers *handovers
}

func (a handoverAppender) Append(ref storage.SeriesRef, ls labels.Labels, st, ms int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	if found, ok := a.handovers.byAddress.Load(ls.Get(model.InstanceLabel)); ok && value.IsStaleNaN(v) {
		last, at := found.(handover), time.UnixMilli(ms)
		if at.After(last.at) && at.Sub(last.at) < last.interval && time.Since(at) > last.interval {
			time.AfterFunc(last.interval/2-last.interval/10, func() { a.handovers.endIfAbsent(ls, ms) })
			time.AfterFunc(3*last.interval/2-last.interval/10, func() { a.handovers.endIfAbsent(ls, ms) })
			return ref, nil
		}
	}
	return a.AppenderV2.Append(ref, ls, st, ms, v, h, fh, o)
}

func (h *handovers) endIfAbsent(series labels.Labels, ms int64) {
	o := h.w.prometheus.outside
	o.mu.Lock()
	p := o.pages[series.Get(model.InstanceLabel)]
	o.mu.Unlock()
	if h.alive.Err() != nil || p.lists(series) {
		return
	}
	to := h.to.AppenderV2(h.alive)
	_, _ = to.Append(0, series, 0, ms, staleMarker, nil, nil, storage.AOptions{}) // refused if the new loop has stored the series
	if err := to.Commit(); err != nil {
		h.w.t.Error(err)
	}
}

// lists reports whether the page has a sample of a stored series with its own timestamp, before its first error.
func (p page) lists(series labels.Labels) bool {
	parser, err := textparse.New(p.Bytes(), p.contentType, labels.NewSymbolTable(), textparse.ParserOptions{})
	for err == nil && !p.fails && !p.stalls {
		var entry textparse.Entry
		if entry, err = parser.Next(); entry != textparse.EntrySeries && entry != textparse.EntryHistogram {
			continue
		}
		var own labels.Labels
		parser.Labels(&own)
		var at *int64
		if entry == textparse.EntryHistogram {
			_, at, _, _ = parser.Histogram()
		} else {
			_, at, _ = parser.Series()
		}
		same := at != nil
		own.Range(func(l labels.Label) { // A job may drop or rename a label.
			same = same && (!series.Has(l.Name) || series.Get(l.Name) == l.Value || series.Get(model.ExportedLabelPrefix+l.Name) == l.Value)
		})
		if same {
			return true
		}
	}
	return false
}
