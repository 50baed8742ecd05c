package rules

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
)

type unreadable struct{ Backend }

func (unreadable) Queryable(series.TenantID) storage.Queryable {
	return storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return nil, ErrInactive })
}

func TestAPastRoundIsStoredOnlyIfNoCopyHasIt(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		peers := Peers{Announce: func(context.Context, string, int64, int64, []string) error { return nil }}
		peers.AwaitCopies = func(ctx context.Context, _ string) {
			var b series.Batch
			b.AddSeries(labels.FromStrings(model.MetricNameLabel, "copied"))
			b.AddSample(time.Now().Add(-time.Second).UnixMilli(), 0, 2)
			_, err := n.Append(ctx, series.DefaultTenant, &b)
			must(t, err)
		}
		run := func(from Backend, name string) {
			n.define("{record: " + name + ", expr: vector(1)}, {alert: A, expr: " + name + "}")
			d := *n.leading.tenants[series.DefaultTenant].list()[0].wanted.Load().definition
			NewGroup(d, from, Settings{QueryOffset: time.Minute, Peers: peers}).Evaluate(t.Context(), time.Now())
		}
		run(n, "copied")
		run(n, "free")
		run(unreadable{n}, "unread")
		n.wantSeries("count_over_time(copied[5m]) == 1", 1)
		n.wantSeries("free", 1)
		n.wantSeries("unread", 0)
	})
}
