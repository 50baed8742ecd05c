package catchup

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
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

func TestAMergeDoublesNothing(t *testing.T) {
	us := pedigree{{Name: "r", Value: "us", Spans: []span{{1, 50}}}}
	both := append(pedigree{{Name: "r", Value: "eu", Spans: []span{{1, 50}}}}, us...)
	rules := merger{recorded: []string{"m"}}
	for name, c := range map[string]struct {
		merger
		stored, frame, want string
	}{
		"a label":              {merger{known: us, adds: us}, `m 10=1 20=1`, `m 10=1 20=2 60=3`, `m{r="us"} 20=2; m 60=3`},
		"histograms":           {merger{known: us, adds: us}, `m 10=h1 20=h1`, `m 10=h1 20=h2`, `m{r="us"} 20=h2`},
		"the same label again": {merger{known: us, adds: us}, `m{r="us"} 10=1`, `m 10=1`, `m{r="us"} 10=1`},
		"no label afterwards":  {merger{known: us}, `m{r="us"} 10=1 60=1`, `m 10=1 60=1`, `m 60=1`},
		"the way back":         {merger{known: us}, `m{a="."} 10=1`, `m{a=".",r="us"} 10=1; m{r="us"} 10=1`, `m{r="us"} 10=1`},
		"two regions' series":  {merger{known: both}, `m{r="eu"} 10=1`, `m{r="us"} 10=1`, `m{r="us"} 10=1`},
		"a later import":       {merger{known: us, adds: us, held: true}, `m{r="us"} 10=1`, `m 10=1 20=1`, `m 20=1`},
		"results of shared times": {merger{known: us, adds: us, recorded: []string{"m"}, own: []span{{1, 15}}},
			`m 10=1 20=1`, `m 10=2 20=2`, `m{r="us"} 10=2`},
		"the same rounds":   {rules, `m 10=1 30=1`, `m 10=2 20=2 30=2`, `m 20=2`},
		"other rounds":      {rules, `m 15=1 25=1`, `m 10=2 20=2 30=2 40=2`, `m 30=2 40=2`},
		"a client's series": {rules, `m 10=1 40=1`, `m 10=1 20=1 30=1; m{a="b"} 10=1`, `m 20=1 30=1; m{a="b"} 10=1`},
	} {
		t.Run(name, func(t *testing.T) {
			db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if _, err := db.Append(t.Context(), 0, batchOf(t, c.stored)); err != nil {
				t.Fatal(err)
			}
			c.slice = span{1, 100}
			got, err := c.merge(t.Context(), oneStore{db: db}, "a", batchOf(t, c.frame))
			if err != nil || textOf(got) != textOf(batchOf(t, c.want)) {
				t.Errorf("got %s, %v; want %s", textOf(got), err, c.want)
			}
		})
	}
}
