package catchup

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/read"
)

type oneStore struct {
	Samples
	db *tsdb.DB
}

func (s oneStore) Read(ctx context.Context, _ string, f func(context.Context, storage.Queryable, *query.Budget) error) error {
	return f(ctx, read.NewQueryable(s.db, 0), query.NewBudget(0, 0))
}

// batchOf reads rows such as "m 10=1 20=h2; n 10=1", where h2 is a histogram.
func batchOf(t *testing.T, text string) *series.Batch {
	b := new(series.Batch)
	for row := range strings.SplitSeq(text, ";") {
		words := strings.Fields(row)
		ls, err := parser.NewParser(parser.Options{}).ParseMetric(words[0])
		if err != nil {
			t.Fatal(err)
		}
		b.AddSeries(ls)
		for _, word := range words[1:] {
			var at, value int64
			if _, err := fmt.Sscanf(word, "%d=stale", &at); err == nil {
				b.AddSample(at, 0, math.Float64frombits(promvalue.StaleNaN))
				continue
			}
			if _, err := fmt.Sscanf(strings.Replace(word, "h", "", 1), "%d=%d", &at, &value); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(word, "h") {
				b.AddHistogram(series.Histogram{Timestamp: at, Int: tsdbutil.GenerateTestHistogram(value)})
			} else {
				b.AddSample(at, 0, float64(value))
			}
		}
	}
	return b
}

func textOf(b *series.Batch) (text string) {
	for i, row := range b.Rows {
		text += fmt.Sprint(b.Labels(i), b.Timestamps[row.Samples.Start:row.Samples.End], b.Values[row.Samples.Start:row.Samples.End])
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			text += fmt.Sprint(h.Timestamp, h.Int)
		}
	}
	return text
}

// merged returns what a merger appends of a frame.
func merged(t *testing.T, m *merger, stored, frame string) string {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Append(t.Context(), 0, batchOf(t, stored)); err != nil {
		t.Fatal(err)
	}
	got, err := m.merge(t.Context(), oneStore{db: db}, "a", batchOf(t, frame))
	if err != nil {
		t.Fatal(err)
	}
	return textOf(got)
}

// mergerFromUS is that of a copy into eu. Both regions had the times 1 to 50 alone, and all schedules are known.
func mergerFromUS(adds pedigree, facts ...fact) *merger {
	own := []span{{1, 50}}
	all := pedigree{{Kind: factOwn, By: "eu", Spans: own}, {Kind: factOwn, By: "us", Spans: own}}.with(facts)
	m := newMerger(all, holder{"eu", own}, holder{"us", own}, span{10, 100}, adds)
	m.now = 110
	m.doubt.unknown = nil
	return m
}

func labelOf(by, from string) fact {
	return fact{Kind: factCopies, By: by, From: from, Name: "r", Value: from, Spans: []span{{1, 50}}}
}

func runsAt(phase, since int64) fact {
	return fact{Kind: factRuns, Schedule: Schedule{10, phase, []string{"m"}}, Spans: []span{{since, timeMax}}}
}

func TestAMergeDoublesAndDropsNothing(t *testing.T) {
	us := labelOf("eu", "us")
	eu := labelOf("us", "eu")
	adds := pedigree{us}
	queued := fact{Kind: factMixed, By: "eu", From: "us", Spans: []span{{10, 20}}}
	held := mergerFromUS(adds)
	held.held = true
	rules := mergerFromUS(nil, runsAt(0, 0), runsAt(3, 0))
	for name, c := range map[string]struct {
		*merger
		stored, frame, want string
	}{
		"equal samples":        {mergerFromUS(adds), `m 10=1 20=1`, `m 10=1 20=2 60=3`, `m{r="us"} 10=1 20=2; m 60=3`},
		"an import":            {mergerFromUS(adds, queued), `m 10=h1 20=h1 30=h1`, `m 10=h1 20=h2 30=h1`, `m{r="us"} 20=h2 30=h1`},
		"the same label again": {mergerFromUS(adds), `m{r="us"} 10=1`, `m 10=1`, `m{r="us"} 10=1`},
		"no label afterwards":  {mergerFromUS(nil, us), `m{r="us"} 10=1 60=1`, `m 10=1 60=1`, `m 60=1`},
		"no label before": {
			mergerFromUS(adds, fact{Kind: factCopies, By: "eu", From: "us", Spans: []span{{1, 15}}}), `m 10=1`, `m 10=1 20=1`, `m{r="us"} 20=1`,
		},
		"the way back":          {mergerFromUS(nil, eu), `m{a="."} 10=1`, `m{a=".",r="eu"} 10=1; m{r="eu"} 10=1`, `m{r="eu"} 10=1`},
		"two regions' series":   {mergerFromUS(nil, eu, us), `m 10=1; m{r="eu"} 10=1`, `m{r="us"} 10=1`, `m{r="us"} 10=1`},
		"a later import":        {held, `m{r="us"} 10=1`, `m 10=1 20=1`, `m 20=1`},
		"results of a history":  {mergerFromUS(adds, runsAt(0, 0)), `m 10=1 60=1`, `m 10=2 60=2`, `m{r="us"} 10=2`},
		"the same rounds":       {rules, `m 10=1 30=1`, `m 10=2 20=2 30=2`, `m 20=2`},
		"other rounds":          {rules, `m 13=1 23=1`, `m 10=2 20=2 30=2 40=2`, `m 40=2`},
		"rounds that both have": {rules, `m 10=1 20=1`, `m 10=1 13=2 20=1 30=1`, `m 30=1`},
		"beyond the slice":      {rules, `m 3=1`, `m 10=2 20=2`, `m 20=2`},
		"a round under way":     {rules, `m 93=1`, `m 80=2 100=2 110=2`, `m 80=2`},
		"a client's sample":     {rules, `m 13=1 23=1`, `m 10=2 17=5 20=2`, `m 17=5`},
		"a client's series":     {rules, `m 12=1 22=1`, `m 15=1 25=1`, `m 15=1 25=1`},
		"the peer's rule ends":  {rules, `m 23=1 33=1`, `m 10=2 25=stale`, `m 10=2`},
		"a copied rule ends":    {rules, `m 3=1`, `m 11=stale`, `m 11=stale`},
		"earlier schedules":     {mergerFromUS(nil, runsAt(0, 90)), `m 12=1 22=1`, `m 15=1 25=1 35=1`, `m 35=1`},
	} {
		t.Run(name, func(t *testing.T) {
			if got := merged(t, c.merger, c.stored, c.frame); got != textOf(batchOf(t, c.want)) {
				t.Errorf("got %s, want %s", got, c.want)
			}
			if doubts := c.found.doubtful.metrics != nil; doubts != (name == "an import") {
				t.Errorf("the doubts are %+v", c.found.doubtful)
			}
		})
	}
}

func TestAClashNeedsSamplesThatEachSideLacks(t *testing.T) {
	for frame, want := range map[string]bool{
		`m 10=1`:                      false,
		`m 10=1 15=1; m 20=1; n 10=1`: false,
		`m 10=2 20=1; n 10=1`:         true,
		`m 15=1`:                      true,
	} {
		m := mergerFromUS(nil)
		m.check = new(tally)
		if got := merged(t, m, `m 10=1 20=1`, frame); got != "" || m.check.clashes() != want {
			t.Errorf("%s: got %q and %+v", frame, got, m.check)
		}
	}
}

func TestALabelMakesNoTwoSeriesOne(t *testing.T) {
	for _, c := range []struct {
		stored, frame string
		want          bool
	}{
		{`m 10=1`, `m 15=1`, false},
		{`m{r="x"} 10=1`, `m{r="x"} 15=1`, true},
		{`m{r="us"} 10=1`, `m{r="us"} 15=1`, true},
		{`m{r="us"} 10=1`, `m 15=1`, true},
		{`m{r="us"} 10=1`, `m 10=1 15=1`, false},
		{`m{r="us"} 60=1`, `m 15=1; m{r="us"} 20=1 60=1`, false},
		{`n 10=1`, `m 10=1 20=1; n 10=1; m{r="us"} 15=1`, true},
	} {
		m := mergerFromUS(pedigree{labelOf("eu", "us")})
		m.check = new(tally)
		if got := merged(t, m, c.stored, c.frame); got != "" || m.check.clashes() != c.want {
			t.Errorf("%+v: got %q and %+v", c, got, m.check)
		}
	}
}

func TestALabelDoublesNoImportOfAnOlderRelease(t *testing.T) {
	rows := memkv.New(memkv.Options{})
	if err := writeRow(rows, rowKey(kindReader, "us"), json.RawMessage(`{"echo":90,"history":{"a":{"min":1,"max":50}}}`)); err != nil {
		t.Fatal(err)
	}
	link := region.New(region.Options{Name: "eu", Store: rows})
	tm := (&Service{o: Options{Link: link, Rows: rows, Now: time.Now}}).newTerm(t.Context())
	if err := tm.load(); err != nil {
		t.Fatal(err)
	}
	m := mergerFromUS(pedigree{labelOf("eu", "us")}, tm.pedigreeOf("a")...)
	if got := merged(t, m, `m 10=1`, `m 10=1 20=2`); got != textOf(batchOf(t, `m{r="us"} 20=2`)) || m.found.doubtful.metrics == nil {
		t.Errorf("got %s, and the doubts %+v", got, m.found.doubtful)
	}
}
