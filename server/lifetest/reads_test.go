package lifetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
)

// result has values by the label s and by time.
type result map[string]map[int64]float64

func (r result) add(id string, t int64, v float64) {
	if r[id] == nil {
		r[id] = map[int64]float64{}
	}
	r[id][t] = v
}

// read is what a request asks for. Both times are included.
type read struct {
	tenant   string
	by       selector
	from, to int64
	focus    int64 // the time of a sample, if there is any
}

func (r read) String() string {
	return fmt.Sprintf("%s of %s, %s to %s", r.by.text, r.tenant, moment(r.from), moment(r.to))
}

// drawRead draws a time around a sample, mostly one that is kept.
func (l *life) drawRead() read {
	r := read{tenant: pick(l.dice, l.tenants...), by: pick(l.dice, selectors...), focus: l.model.now}
	var times []int64
	expiredToo := l.dice.chance(20)
	for _, s := range l.model.selected(r.tenant, r.by) {
		for _, p := range s.samples {
			if expiredToo || l.model.kept(s, p) {
				times = append(times, p.t)
			}
		}
	}
	if len(times) > 0 {
		r.focus = pick(l.dice, times...)
	}
	r.from = r.focus - pick(l.dice, 0, 10*minute, 5*hour, 3*day, 40*day)
	r.to = r.focus + pick(l.dice, 0, 10*minute, 5*hour, 3*day, 40*day)
	return r
}

var spanPattern = regexp.MustCompile(`(\d{4}-\d\d-\d\d)(T\d\d:\d\dZ)?\.\.(\d{4}-\d\d-\d\d)(T\d\d:\d\dZ)?`)

// spans are the times that an answer names as missing: start included, end not.
type spans [][2]int64

func (l *life) spansIn(text string) (list spans) {
	parse := func(date, clock string) int64 {
		if clock == "" {
			clock = "T00:00Z"
		}
		t, err := time.Parse("2006-01-02T15:04Z", date+clock)
		l.must(err)
		return t.UnixMilli()
	}
	for _, m := range spanPattern.FindAllStringSubmatch(text, -1) {
		list = append(list, [2]int64{parse(m[1], m[2]), parse(m[3], m[4])})
	}
	return list
}

func (s spans) overlap(from, to int64) bool {
	return slices.ContainsFunc(s, func(span [2]int64) bool { return span[0] <= to && span[1] > from })
}

const headerGone = "X-Varve-Samples-Gone"

// compareSamples judges a read of samples. gone is what the answer names as missing.
func (l *life) compareSamples(door string, r read, got result, gone string) {
	m, named := l.model, l.spansIn(gone)
	list := m.selected(r.tenant, r.by)
	if gone != "" && m.whole(list, r.from, r.to, only(raw)) {
		l.fail("%s %s: names %q as gone, but all samples were promised", door, r, gone)
	}
	matched, all := 0, 0
	for _, s := range list {
		for _, p := range s.between(r.from, r.to) {
			v, shown := got[s.id][p.t]
			switch {
			case shown && math.Float64bits(v) != math.Float64bits(s.value(p.t)):
				l.fail("%s %s: %s at %s is %v, want %v", door, r, s.id, moment(p.t), v, s.value(p.t))
			case shown && m.expired(s, raw, p.t):
				l.fail("%s %s: %s at %s has expired", door, r, s.id, moment(p.t))
			case shown:
				matched++
			case s.id == native && door == "export" && (m.doubted || p.t >= m.cutoff(s, raw)): // its format has no histograms
			case m.keptIn(s, p, raw):
				l.fail("%s %s: lacks the promised sample of %s at %s; gone: %q", door, r, s.id, moment(p.t), gone)
			case m.kept(s, p) && !named.overlap(p.t, p.t):
				l.fail("%s %s: does not name %s at %s, of which only windows are left; gone: %q", door, r, s.id, moment(p.t), gone)
			case m.kept(s, p):
				l.seen[door+": samples named as gone"]++
			}
		}
	}
	for _, points := range got {
		all += len(points)
	}
	if all != matched {
		l.fail("%s %s: %d samples were never written, or were deleted: %v", door, r, all-matched, got)
	}
	l.seen[door+": samples equal"] += matched
}

// addOnce adds a sample that no answer may have twice.
func (l *life) addOnce(to result, id string, t int64, v float64) {
	if _, twice := to[id][t]; twice {
		l.fail("the answer has %s at %s twice", id, moment(t))
	}
	to.add(id, t, v)
}

func (l *life) checkExport(r read) archive {
	a := l.demand(l.anyNode(), request{tenant: r.tenant, path: "/api/v1/export", form: r.form()})
	got := result{}
	for line := range bytes.Lines(a.body) {
		var row struct {
			Metric     map[string]string
			Timestamps []int64
			Values     []*float64
		}
		l.must(json.Unmarshal(line, &row))
		for i, t := range row.Timestamps {
			v := math.Float64frombits(value.StaleNaN)
			if row.Values[i] != nil {
				v = *row.Values[i]
			}
			l.addOnce(got, row.Metric["s"], t, v)
		}
	}
	l.compareSamples("export", r, got, a.header.Get(headerGone))
	return archive{r.tenant, a.body, got}
}

func (l *life) checkRemoteRead(r read) {
	matcher := &prompb.LabelMatcher{Type: prompb.LabelMatcher_RE, Name: "s", Value: "[" + r.by.ids + "]"}
	body := encode(&prompb.ReadRequest{Queries: []*prompb.Query{{StartTimestampMs: r.from, EndTimestampMs: r.to, Matchers: []*prompb.LabelMatcher{matcher}}}})
	a := l.ask(l.anyNode(), request{tenant: r.tenant, method: http.MethodPost, path: "/api/v1/read", body: body})
	got, gone := result{}, a.header.Get(headerGone)
	switch {
	case a.code == http.StatusUnprocessableEntity && bytes.Contains(a.body, []byte("samples are gone")):
		gone = string(a.body)
	case a.code == http.StatusOK && gone == "", a.code == http.StatusPartialContent && gone != "":
		plain, err := snappy.Decode(nil, a.body)
		l.must(err)
		var answer prompb.ReadResponse
		l.must(answer.Unmarshal(plain))
		for _, row := range answer.Results[0].Timeseries {
			id := row.Labels[len(row.Labels)-1].Value
			for _, p := range row.Samples {
				l.addOnce(got, id, p.Timestamp, p.Value)
			}
			for _, h := range row.Histograms {
				l.addOnce(got, id, h.Timestamp, valueOf(0, h.ToFloatHistogram()))
			}
		}
	default:
		l.fail("remote read %s: status %d, gone %q: %q", r, a.code, gone, a.body)
	}
	l.compareSamples("remote read", r, got, gone)
}

var federatedPattern = regexp.MustCompile(`(?m)[{,]s="(.)".*} (\S+) (\d+)$`)

// checkFederation wants the newest sample of each series within the lookback.
func (l *life) checkFederation() {
	m, r := l.model, l.drawRead()
	a := l.demand(l.anyNode(), request{tenant: r.tenant, path: "/federate", form: url.Values{"match[]": {r.by.text}}})
	got, gone := map[string]string{}, a.header.Get(headerGone)
	for _, match := range federatedPattern.FindAllStringSubmatch(string(a.body), -1) {
		got[match[1]] = match[2] + " " + match[3]
	}
	list, from := m.selected(r.tenant, r.by), m.now-l.lookback
	if gone != "" && m.whole(list, from, m.now, only(raw)) {
		l.fail("federation of %s: names %q as gone, but all samples were promised", r.by.text, gone)
	}
	for _, s := range list {
		newest := sample{}
		for _, p := range s.between(from, m.now) {
			if m.possible(s, p) {
				newest = p
			}
		}
		want := ""
		switch {
		case newest.t == 0 || m.kept(s, newest) && value.IsStaleNaN(s.value(newest.t)):
		case !m.kept(s, newest) || newest.t < from+slack || s.id == native: // text has no histograms
			continue
		case !m.keptIn(s, newest, raw) && l.spansIn(gone).overlap(newest.t, newest.t):
			l.seen["federation: samples named as gone"]++
			continue
		default:
			want = strconv.FormatFloat(s.value(newest.t), 'g', -1, 64) + " " + strconv.FormatInt(newest.t, 10)
			l.seen["federation: samples equal"]++
		}
		if got[s.id] != want {
			l.fail("federation of %s for %s: %s is %q, want %q; gone: %q", r.by.text, r.tenant, s.id, got[s.id], want, gone)
		}
	}
}

// checkListings wants each series that has something kept in the time. A listing may also have
// a series whose samples, expired or not, lie on both sides of the time or on its days.
func (l *life) checkListings(r read) {
	m := l.model
	path := pick(l.dice, "/api/v1/series", "/api/v1/label/s/values", "/api/v1/labels")
	a := l.demand(l.anyNode(), request{tenant: r.tenant, path: path, form: r.form()})
	var listed struct{ Data json.RawMessage }
	l.must(json.Unmarshal(a.body, &listed))
	must, may := map[string]bool{}, map[string]bool{}
	for _, s := range m.selected(r.tenant, r.by) {
		word := strconv.Quote(s.id)
		if strings.HasSuffix(path, "labels") {
			word = `"env"`
		}
		must[word] = must[word] || slices.ContainsFunc(s.between(r.from, r.to), func(p sample) bool { return m.kept(s, p) })
		may[word] = may[word] || len(s.between(0, floor(r.to, day)+day)) > 0 && len(s.between(floor(r.from, day)-day, m.now)) > 0
	}
	for _, word := range slices.Sorted(maps.Keys(must)) {
		if shown := bytes.Contains(listed.Data, []byte(word)); shown && !may[word] || !shown && must[word] {
			l.fail("%s %s: %s is listed: %t: %s", path, r, word, shown, a.body)
		}
		l.seen["listings: names compared"]++
	}
}
