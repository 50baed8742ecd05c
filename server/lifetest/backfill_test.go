package lifetest

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/prometheus/model/value"

	batches "github.com/varve-db/varve/series"
	"github.com/varve-db/varve/transfer"
)

// checkBackfill evaluates a recording rule over the past. What it would store has to be exact.
// What it leaves out has to be reported as lost.
func (l *life) checkBackfill() {
	d, r := l.dice, l.drawRead()
	step := pick(d, minute, 5*minute, hour, hour)
	q := query{tenant: r.tenant, by: r.by, step: step, span: step * pick[int64](d, 1, 2, 10)}
	q.start, q.end = floor(r.focus, step)-40*step, floor(r.focus, step)+40*step
	q.suits = dividing(step)
	function := pick(d, "max_over_time(%s)", "sum_over_time(%s)", fromSamples[0])
	if function == fromSamples[0] {
		q.suits = only(raw)
	}
	q.text = fmt.Sprintf(function, r.by.text+"["+duration(q.span)+"]")
	file := filepath.Join(l.nodes[0].folder, "..", "rules.yml")
	l.must(os.WriteFile(file, fmt.Appendf(nil, "groups: [{name: g, rules: [{record: r, expr: '%s'}]}]", q.text), 0o600))
	source, err := transfer.OpenRules([]string{file}, &transfer.Target{URL: l.anyNode().url(), HTTP: l.client(r.tenant)},
		transfer.Filter{Start: time.UnixMilli(q.start), End: time.UnixMilli(q.end)}, time.Duration(step)*time.Millisecond)
	l.must(err)
	defer source.Close()
	parts, err := source.Parts(l.t.Context())
	l.must(err)
	to := &recorder{got: result{}}
	l.must(source.Read(l.t.Context(), parts[0], to))
	want := l.evaluate(q, l.model.kept)
	for _, s := range l.model.selected(r.tenant, r.by) {
		for _, t := range timesOf(s.id, to.got) {
			if from, until := q.looksAt(t); !l.model.uncertain(s, from, until) && !equal(to.got.at(s.id, t), want.at(s.id, t)) {
				l.fail("backfill %s: stores %v for %s at %s, want %v; lost: %q", q, to.got.at(s.id, t), s.id, moment(t), want.at(s.id, t), to.lost)
			}
		}
	}
	// One warning of the server makes a whole range of evaluations lost.
	from, until := q.looksAtAll()
	q.coarse = !l.model.whole(l.model.selected(r.tenant, r.by), from, until, q.suits)
	l.compare("backfill", q, to.got, to.lost)
}

// recorder is a transfer.Sink.
type recorder struct {
	got  result
	lost string
}

func (r *recorder) Batch(b *batches.Batch) error {
	for i, row := range b.Rows {
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			if !value.IsStaleNaN(b.Values[j]) {
				r.got.add(string(b.Labels(i).Get("s")), b.Timestamps[j], b.Values[j])
			}
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			r.got.add(string(b.Labels(i).Get("s")), h.Timestamp, valueOf(0, h.Float))
		}
	}
	return nil
}

func (r *recorder) Lost(l transfer.Loss) { r.lost += fmt.Sprint(l) }
