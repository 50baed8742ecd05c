package query

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const tenantLabel = "__tenant_id__"

// Join returns what reads the worlds of the tenants a and b as one. Package query_test has that of package across.
type Join func(t *testing.T, seed uint64, a, b World) Ask

// splitByTenant deals the targets out to a and b, so that both have series with equal labels. Whole has the label of the tenant.
func splitByTenant(w *world) (whole, a, b *world) {
	copies := [3]world{*w, *w, *w}
	for i := range copies {
		copies[i].series = nil
	}
	add := func(to int, ls labels.Labels, samples []worldSample) {
		copies[to].series = append(copies[to].series, &worldSeries{labels: ls, samples: samples})
	}
	for _, s := range w.series {
		instance, _ := strconv.Atoi(s.labels.Get("instance"))
		stored := labels.NewBuilder(s.labels).Set("instance", strconv.Itoa(instance/2))
		if instance/2%3 == 1 {
			stored.Set(tenantLabel, "b")
		}
		if instance%5 == 0 && s.labels.Has("sensor") { // The tenant's label sorts after __size__, and before job.
			stored.Set("__size__", "1")
		}
		add(1+instance%2, stored.Labels(), s.samples)
		stored.Set("original_"+tenantLabel, stored.Get(tenantLabel))
		add(0, stored.Set(tenantLabel, "ab"[instance%2:][:1]).Labels(), s.samples)
	}
	return &copies[0], &copies[1], &copies[2]
}

// namingTenants adds the label of the tenant to some selectors and groupings of a query.
func namingTenants(p parser.Parser, query string, random *rand.Rand) string {
	expr, err := p.ParseExpr(query)
	if err != nil || random.IntN(3) == 0 {
		return query
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			name := pick(random, []string{tenantLabel, tenantLabel, "original_" + tenantLabel})
			m := labels.MustNewMatcher(labels.MatchType(random.IntN(4)), name, pick(random, []string{"a", "b", "b", "a|b", ""}))
			if random.IntN(2) == 0 {
				n.LabelMatchers = append(n.LabelMatchers, m)
			}
		case *parser.AggregateExpr:
			if random.IntN(2) == 0 {
				n.Grouping = append(n.Grouping, tenantLabel)
			}
		}
		return nil
	})
	return expr.String()
}

// CompareWithOneTenant asks two tenants, and one that has their label, the same. VARVE_SHARD_QUERIES says how many queries.
func CompareWithOneTenant(t *testing.T, join Join) {
	queries := seeds.Count(t, "VARVE_SHARD_QUERIES", 240, 20_000)
	d := newDuel()
	for seed := uint64(1); d.asked < queries && d.failed < d.failuresMax; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			w, a, b := splitByTenant(newWorld(seed))
			whole, askBoth := w.local(t), join(t, seed, World{a}, World{b})
			for n := range uint64(80) {
				r, p := shardedRequest(w, n), d.pairs[n/2%4]
				r.Query = namingTenants(p.one.parser, r.Query, rand.New(rand.NewPCG(seed, n)))
				if n < 2 { // No matcher is left for the storage.
					r.Query = `{__tenant_id__="b"}`
					r.Reference = n == 1
				}
				result, err := askBoth(p.one, r)
				got := answerOf(r.Query, result, err)
				if err == nil {
					result.Close()
				}
				d.asked++
				want := ask(t.Context(), p.one, whole, r)
				if len(want.points) == 0 {
					d.empty++
				}
				if how := difference(want, got); how != "" {
					d.failed++
					t.Errorf("query %d (%s): %s\nfrom %d to %d every %s\n%s", n, p.name, r.Query, r.Start.UnixMilli(), r.End.UnixMilli(), r.Step, how)
				}
			}
		})
		if seed > uint64(queries) { // -run has chosen one world
			break
		}
	}
	t.Logf("%d queries, %d without an answer", d.asked, d.empty)
}

// CompareWindowsOfTenants reads the tenant a, which has only windows, together with b, which has
// the same series with all samples. Each has to answer as it does alone.
func CompareWindowsOfTenants(t *testing.T, join func(a, b Columnar) Columnar) {
	const days = 3
	var dbs [2]*tsdb.DB
	for i := range dbs {
		db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{
			Now: func() time.Time { return time.UnixMilli(thinnedFrom + (days+1)*day) }, BacklogMax: 100,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = db.Close() }()
		appendThinned(t, db, days, 20)
		dbs[i] = db
	}
	d := &downsampled{thin: dbs[0], whole: dbs[1], plain: New(Options{})}
	if err := d.thin.SetDownsampling([]time.Duration{time.Hour}); err != nil {
		t.Fatal(err)
	}
	d.seal(t)
	d.downsample(t)
	d.dropOld(t)
	whole := Local(d.whole, series.DefaultTenant)
	both := join(Local(d.thin, series.DefaultTenant), whole)
	start, end := thinnedFrom+7*hour, thinnedFrom+days*day
	for _, query := range []string{`max_over_time(gauge[1h])`, `count_over_time(gauge[6h])`} {
		want := askThinned(t, d.plain, whole, "max by (i) ("+query+")", start, end, 7*hour, 0)
		for _, form := range []string{`max by (i) (Q)`, `min by (i) (Q)`, `sum by (i) (Q) / 2`} {
			got := askThinned(t, d.plain, both, strings.Replace(form, "Q", query, 1), start, end, 7*hour, 0)
			if err := agree(got, want, 0); err != nil || got.windows == 0 || !slices.Equal(got.warnings, want.warnings) {
				t.Errorf("%s of %s: %v, with %d windows and the warnings %q", form, query, err, got.windows, got.warnings)
			}
		}
	}
}
