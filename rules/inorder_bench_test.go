package rules

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

// BenchmarkCatchUpRound runs totalRules over 10,000 series with a sample every 15 s, and a flush every 10 minutes.
func BenchmarkCatchUpRound(b *testing.B) {
	for _, catchUp := range []string{"false", "true"} {
		b.Run(catchUp, func(b *testing.B) {
			now, store := time.Now().Truncate(time.Hour).Add(-240*time.Hour+20*time.Second), memkv.New(memkv.Options{})
			db, err := tsdb.Open(b.Context(), store, tsdb.Options{})
			must(b, err)
			defer db.Close()
			text := strings.Replace(totalRules[len("groups: ["):len(totalRules)-1], "true", catchUp, 1)
			from := backend.NewRules(db, time.Minute)
			parser := definition.Parser{Expression: from.Engine().Parse}
			d, err := parser.Group("x", []byte(text))
			must(b, err)
			o := Options{Now: func() time.Time { return now }, Gaps: Gaps{Lookback: 5 * time.Minute}}
			o.Gaps.Changes = func(context.Context, series.TenantID, time.Time) (Changes, error) { return db.Changes(0), nil }
			g := newGroup(newTenant(newEnvironment(from, store, o), 0), rows.GroupID{}, newPlan(&d, &Settings{Parser: parser}), nil, nil)
			for round := 0; b.Loop(); round++ {
				b.StopTimer()
				var batch series.Batch
				for pod := range 10_000 {
					batch.AddSeries(labels.FromStrings("__name__", "m", "pod", strconv.Itoa(pod)))
					for i := range 4 {
						batch.AddSample(now.UnixMilli()+int64(i)*15_000, 0, float64(4*round+i))
					}
				}
				_, err := db.Append(b.Context(), 0, &batch)
				must(b, err)
				if now = now.Add(time.Minute); round%10 == 9 {
					must(b, db.Flush(b.Context()))
				}
				b.StartTimer()
				if g.catchesUp() {
					g.advance(b.Context())
				} else {
					g.Evaluate(b.Context(), now)
				}
				if g.rules[1].series != 1 {
					b.Fatalf("%+v", g.Status())
				}
			}
		})
	}
}
