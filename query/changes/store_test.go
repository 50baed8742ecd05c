package changes

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
)

// store is a database, and an engine to search it with.
type store struct {
	testing.TB
	db     *tsdb.DB
	engine *query.Engine
	batch  series.Batch
}

var testNow = time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)

func newStore(t testing.TB) *store {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return testNow }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return &store{TB: t, db: db, engine: query.New(query.Options{})}
}

// add writes a series with a sample at each time, in seconds, for which value is not NaN.
func (s *store) add(ls labels.Labels, times []int64, value func(i int) float64) {
	begun := false
	for i, t := range times {
		if v := value(i); !math.IsNaN(v) {
			if !begun {
				s.batch.AddSeries(ls)
				begun = true
			}
			s.batch.AddSample(t*1000, 0, v)
		}
	}
}

func (s *store) commit() {
	if outcome, err := s.db.Append(s.Context(), series.DefaultTenant, &s.batch); err != nil || !outcome.Refused.Empty() {
		s.Fatal(err, outcome.Refused.String())
	}
	s.batch.Reset()
}

func (s *store) find(r Request) (report *Report, err error) {
	if r.TypeOf == nil {
		r.TypeOf = func(string) model.MetricType { return "" } // as after a remote write without metadata
	}
	if r.Limit == 0 {
		r.Limit = 12
	}
	from := local.New(s.db, series.DefaultTenant)
	err = s.engine.RunGroup(s.Context(), from, query.Request{Query: r.Query}, func(ctx context.Context, g *query.Group) (err error) {
		report, _, err = Find(ctx, g, r)
		return err
	})
	return report, err
}

func describe(r *Report) string {
	var text strings.Builder
	for _, f := range slices.Concat([]*Finding{r.Expression}, r.Leads) {
		if f != nil {
			fmt.Fprintf(&text, "\n  %.2f %s %s %v %s from %.3g to %.3g, z %.1f, share %v, daily %v, peers %v",
				f.Score, f.Metric, f.Form, f.Labels, f.Kind, f.Before, f.During, f.origin.change.z, f.Share, f.Daily, f.Peers)
		}
	}
	return fmt.Sprint(text.String(), "\n  step ", r.Step, r.Notes)
}
