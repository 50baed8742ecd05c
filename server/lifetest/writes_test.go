package lifetest

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/transfer"
)

func writeRequest(s *series, times []int64) request {
	row := prompb.TimeSeries{Labels: prompb.FromLabels(s.labels, nil)}
	for _, t := range times {
		if s.id == native {
			row.Histograms = append(row.Histograms, prompb.FromFloatHistogram(t, histogramOf(s.value(t))))
		} else {
			row.Samples = append(row.Samples, prompb.Sample{Timestamp: t, Value: s.value(t)})
		}
	}
	return request{tenant: s.tenant, method: http.MethodPost, path: "/api/v1/write", body: encode(&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{row}})}
}

func encode(message interface{ Marshal() ([]byte, error) }) []byte {
	body, err := message.Marshal()
	if err != nil {
		panic(err)
	}
	return snappy.Encode(nil, body)
}

// doubtfulMax bounds the samples of a write that the server may refuse. Each takes a request.
const doubtfulMax = 4

// write sends samples of a series, and gives the model those that are acknowledged.
func (l *life) write(s *series, times []int64) {
	var sure, doubtful, expired []int64
	slices.Sort(times)
	for _, t := range slices.Compact(times) {
		switch {
		case t > l.now():
		case l.model.mustAccept(s, t):
			sure = append(sure, t)
		case l.model.expired(s, raw, t):
			expired = append(expired, t)
		default:
			doubtful = append(doubtful, t)
		}
	}
	n := l.anyNode()
	if len(sure) > 0 {
		l.demand(n, writeRequest(s, sure))
	}
	l.dice.Shuffle(len(doubtful), func(i, j int) { doubtful[i], doubtful[j] = doubtful[j], doubtful[i] })
	for _, t := range slices.Concat(doubtful[:min(len(doubtful), doubtfulMax)], expired[:min(len(expired), 1)]) {
		a := l.ask(n, writeRequest(s, []int64{t}))
		switch {
		case a.code == http.StatusBadRequest && bytes.Contains(a.body, []byte("refused 1 ")):
			l.seen["samples refused"]++
		case a.code == http.StatusNoContent && !l.model.expired(s, raw, t):
			l.tell("  %s accepted for %s", moment(t), s.id)
			l.seen["samples accepted behind an earlier cutoff"]++
			sure = append(sure, t)
		default:
			l.fail("write of %s at %s, cutoff %s: status %d: %s", s.labels, moment(t), moment(l.model.cutoff(s, raw)), a.code, a.body)
		}
	}
	for _, t := range sure {
		l.model.write(s, t, true)
	}
	l.seen["samples accepted"] += len(sure)
}

// times draws some runs of samples within a day. Some lie on the borders of windows and days.
func (d dice) times(start int64) (times []int64) {
	for range 1 + d.IntN(3) {
		t := start + d.Int64N(day)
		t = floor(t, pick(d, 1, 1, second, 5*minute, hour, day))
		gap := pick(d, minute, 100*second, 7*minute, 50*minute)
		for range 1 + d.IntN(6) {
			times = append(times, t)
			t += gap
		}
	}
	return times
}

// writeDays writes some days for most series of a tenant.
func (l *life) writeDays(tenant string, first int64, days int, more ...int64) {
	l.tell("write %d days from %s for %s", days, moment(first), tenant)
	for _, s := range l.model.selected(tenant, everything) {
		times := slices.Clone(more)
		for i := range int64(days) {
			if l.dice.chance(90) {
				times = append(times, l.dice.times(first+i*day)...)
			}
		}
		l.write(s, times)
	}
}

func (l *life) writeRecent() {
	now := l.now()
	l.writeDays(pick(l.dice, l.tenants...), floor(now, day)-day, 2, now-50*minute, now-20*minute, now-3*minute, now-l.dice.Int64N(minute))
}

func (l *life) writeHistory() {
	days := 3 + l.dice.IntN(5)
	l.writeDays(pick(l.dice, l.tenants...), floor(l.now(), day)-int64(days-1+pick(l.dice, 0, 0, 3, 30))*day, days)
}

// writeLate adds samples to a day that has some.
func (l *life) writeLate() {
	r := l.drawRead()
	l.tell("write late into %s for %s of %s", moment(floor(r.focus, day)), r.by.text, r.tenant)
	for _, s := range l.model.selected(r.tenant, r.by) {
		l.write(s, append(l.dice.times(floor(r.focus, day)), r.focus+1))
	}
}

// writeAgain repeats the samples of a day.
func (l *life) writeAgain() {
	r := l.drawRead()
	start := floor(r.focus, day)
	l.tell("write %s again for %s of %s", moment(start), r.by.text, r.tenant)
	for _, s := range l.model.selected(r.tenant, r.by) {
		var times []int64
		for _, p := range s.between(start, start+day-1) {
			times = append(times, p.t)
		}
		l.write(s, times)
	}
}

func (l *life) delete() {
	r := l.drawRead()
	r.from = r.focus - pick(l.dice, 0, 2*minute, hour, day)
	r.to = r.focus + pick(l.dice, 0, 2*minute, hour, day)
	l.tell("delete %s", r)
	l.demand(l.anyNode(), request{tenant: r.tenant, method: http.MethodPost, path: "/api/v1/admin/tsdb/delete_series", form: r.form()})
	l.model.remove(r.tenant, r.by, r.from, r.to)
}

// archive is an export.
type archive struct {
	tenant  string
	lines   []byte
	samples result
}

func (l *life) export() {
	r := l.drawRead()
	r.from, r.to = r.focus-5*day, r.focus+5*day
	l.tell("export %d: %s", len(l.archives), r)
	l.archives = append(l.archives, l.checkExport(r))
}

// importArchive imports an export, mostly where it came from. The report counts every sample,
// but does not say which ones were refused.
func (l *life) importArchive() {
	i := l.dice.IntN(len(l.archives))
	a := l.archives[i]
	tenant := pick(l.dice, a.tenant, pick(l.dice, l.tenants...))
	source, err := transfer.OpenLines("-", bytes.NewReader(a.lines), transfer.JSONLines, transfer.LineOptions{})
	l.must(err)
	defer source.Close()
	report, err := transfer.Import(l.t.Context(), source, &transfer.Target{URL: l.anyNode().url(), HTTP: l.client(tenant)}, transfer.Options{})
	l.tell("import %d for %s: %d stored, %d lost", i, tenant, report.Samples, report.LostTotal())
	l.must(err)
	var all, least, most int
	for _, s := range l.model.selected(tenant, everything) {
		for t := range a.samples[s.id] {
			all++
			if l.model.mustAccept(s, t) {
				least++
			}
			if !l.model.expired(s, raw, t) {
				most++
			}
		}
	}
	if report.Samples < least || report.Samples > most || report.Samples+report.LostTotal() != all {
		l.fail("import of %d samples, want %d to %d stored and the others lost: %+v", all, least, most, report)
	}
	for _, s := range l.model.selected(tenant, everything) {
		for t := range a.samples[s.id] {
			if l.model.mustAccept(s, t) || report.Samples > least && !l.model.expired(s, raw, t) {
				l.model.write(s, t, l.model.mustAccept(s, t) || report.Samples == most)
			}
		}
	}
}

func seconds(ms int64) string { return strconv.FormatFloat(float64(ms)/1000, 'f', 3, 64) }

func (r read) form() url.Values {
	return url.Values{"match[]": {r.by.text}, "start": {seconds(r.from)}, "end": {seconds(r.to)}}
}
