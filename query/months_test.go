package query

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/compact"
)

const twinDay, twinDays = 24 * time.Hour, 32

var twinStart = time.UnixMilli(640 * compact.MonthWidth)

// monthTwins are two databases with the same samples. Only one of them writes months.
type monthTwins struct {
	*testing.T
	random        *rand.Rand
	files         vfs.FS
	store         *pebblekv.Store
	months, days  *tsdb.DB
	cached, plain *Engine
	expired       bool // windows replace some samples, which Prometheus's engine cannot read
}

func (m *monthTwins) must(_ any, err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *monthTwins) open(store kv.Store) *tsdb.DB {
	now := func() time.Time { return twinStart.Add((twinDays + 1) * twinDay) }
	db, err := tsdb.Open(context.Background(), store, tsdb.Options{Now: now, Random: m.random.Uint64})
	m.must(nil, err)
	m.Cleanup(func() { m.must(nil, db.Close()) })
	m.must(nil, db.SetDownsampling([]time.Duration{time.Hour}))
	return db
}

func (m *monthTwins) openStore(dir string) {
	store, err := pebblekv.Open(dir, pebblekv.Options{FS: m.files, Reserve: -1, Fatal: func(err error) { m.Error(err) }})
	m.must(nil, err)
	m.Cleanup(func() { m.must(nil, store.Close()) })
	m.store = store
}

func (m *monthTwins) both(do func(*tsdb.DB)) {
	do(m.months)
	do(m.days)
}

// write adds a day. Series 0 ends early, series 1 begins late, and series 2 pauses.
func (m *monthTwins) write(tenant series.TenantID, day int) {
	seed := m.random.Uint64()
	m.both(func(db *tsdb.DB) {
		r := rand.New(rand.NewPCG(seed, 1))
		var b series.Batch
		for h := range 8 {
			if h == 0 && day > 3 || h == 1 && day < 27 || h == 2 && day%5 > 1 {
				continue
			}
			b.AddSeries(labels.FromStrings("__name__", "m", "h", strconv.Itoa(h)))
			for hour := 24 * day; hour < 24*(day+1); hour += 1 + r.IntN(3) {
				v := float64(hour%200*10 + r.IntN(10))
				if r.IntN(40) == 0 {
					v = math.Float64frombits(value.StaleNaN)
				}
				b.AddSample(twinStart.Add(time.Duration(hour)*time.Hour).UnixMilli()+pick(r, []int64{0, 0, 1, 3_599_999}), 0, v)
			}
		}
		m.must(db.Append(m.Context(), tenant, &b))
		m.must(nil, db.Flush(m.Context()))
	})
}

// settle seals, downsamples and writes months.
func (m *monthTwins) settle() {
	m.both(func(db *tsdb.DB) {
		m.must(db.Seal(m.Context()))
		m.must(db.Downsample(m.Context()))
	})
	m.must(tsdb.NewMonths(m.months, func() bool { return true }).Step(m.Context()))
}

// timelessQuerier selects series whatever the range of the query.
type timelessQuerier struct{ storage.Querier }

func (q timelessQuerier) Select(ctx context.Context, sorted bool, _ *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	return q.Querier.Select(ctx, sorted, nil, ms...)
}

func (m *monthTwins) request() Request {
	r := m.random
	moment := func() time.Time {
		return twinStart.Add(time.Duration(r.IntN(4*twinDays+2))*6*time.Hour + pick(r, []time.Duration{0, 0, -time.Millisecond, time.Minute}))
	}
	shift := pick(r, []string{"", "", "offset 6d", "offset -9d", "@ end()", fmt.Sprint("@ ", moment().Unix())})
	q := Request{Start: moment(), Lookback: pick(r, []time.Duration{0, 2 * time.Hour, 30 * twinDay}), Query: fmt.Sprintf(pick(r, []string{
		`m %s`, `m - m %s`, `count(m %s) + count(m)`, `count by (h) (m %s)`, `timestamp(m{h=~"0|1|2"} %s)`, `absent(m{h="2"} %s)`,
		`rate(m[1d] %s)`, `increase(m[30d] %s)`, `sum_over_time(m[12h] %s)`, `count_over_time(m[7d] %s)`,
		`last_over_time(m[31d] %s)`, `min_over_time(m[2d] %s)`, `resets(m[9d] %s)`, `max_over_time(m[8d:6h] %s)`,
	}), shift)}
	if q.End = q.Start; r.IntN(3) > 0 {
		q.Start, q.Step = q.End.Add(-time.Duration(4+r.IntN(30))*twinDay), pick(r, []time.Duration{6 * time.Hour, twinDay})
	}
	return q
}

// compare asks random queries. Windows are compared with those of the days. Samples are
// compared with Prometheus's engine over all series of the days.
func (m *monthTwins) compare(state string, months int) {
	q, err := m.months.Querier(0, math.MinInt64, math.MaxInt64)
	m.must(nil, err)
	if used := q.UseMonths(); used != months {
		m.Errorf("%s: %d months are read, want %d", state, used, months)
	}
	m.must(nil, q.Close())
	queries := seeds.Count(m.T, "VARVE_MONTH_QUERIES", 30, 1000)
	for i := range queries {
		r, tenant := m.request(), series.TenantID(m.random.IntN(4)/3)
		var days storage.Queryable = Local(m.days, tenant)
		r.Coarsest = []plan.Coarsest{plan.Auto, plan.RawOnly}[i%2]
		if r.Coarsest == plan.RawOnly && !m.expired {
			days = storage.QueryableFunc(func(_, _ int64) (storage.Querier, error) {
				q, err := m.days.Queryable(tenant).Querier(math.MinInt64, math.MaxInt64)
				return timelessQuerier{q}, err
			})
		}
		got, err := m.cached.Run(m.Context(), Local(m.months, tenant), r)
		m.must(nil, err)
		want, err := m.plain.Run(m.Context(), days, r)
		m.must(nil, err)
		if how := difference(answerOf(r.Query, want, nil), answerOf(r.Query, got, nil)); how != "" {
			m.Errorf("%s, query %d: %s at %s: %s", state, i, r.Query, r.End, how)
		}
	}
}

// TestMonthsAnswerAsDays follows a whole month of two tenants through its life.
// VARVE_MONTH_QUERIES raises the number of queries in each state.
//
//test:unraced
func TestMonthsAnswerAsDays(t *testing.T) {
	m := &monthTwins{
		T: t, random: rand.New(rand.NewPCG(1, 2)), files: vfs.NewMem(),
		plain: New(Options{Timeout: time.Minute}), cached: New(Options{Timeout: time.Minute, CacheBytes: 16 << 20, CacheCostMin: -1}),
	}
	m.openStore("data")
	m.months, m.days = m.open(m.store), m.open(memkv.New(memkv.Options{}))
	for day := range twinDays {
		if day != 20 {
			m.write(0, day)
		}
		if day < 8 {
			m.write(1, day)
		}
	}
	m.compare("flushed", 0)
	m.settle()
	m.compare("sealed", 1)
	m.write(0, 9)
	m.write(0, 20)
	m.compare("late samples", 1)

	// A backup is a checkpoint. A joining node copies one and gives it a new identity.
	m.must(nil, m.store.Checkpoint("copy"))
	m.openStore("copy")
	m.must(nil, tsdb.Reidentify(m.store, m.random.Uint64))
	m.months = m.open(m.store)
	m.compare("copied", 1)

	some := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "h", "2|3")}}
	deletion := tsdb.Deletion{Selectors: some, Min: twinStart.Add(100 * time.Hour).UnixMilli(), Max: twinStart.Add(6 * twinDay).UnixMilli()}
	m.both(func(db *tsdb.DB) { m.must(db.Delete(t.Context(), deletion)) })
	m.compare("deleted", 0)
	m.settle()
	raw := func(_ series.TenantID, resolution uint8) bool { return resolution == 0 }
	m.both(func(db *tsdb.DB) {
		db.SetLifetimes([]tsdb.Lifetime{{Selectors: some, Keep: 650 * time.Hour}, {Applies: raw, Keep: 700 * time.Hour}})
	})
	m.expired = true
	m.compare("expired", 1)
	m.both(func(db *tsdb.DB) {
		m.must(db.EraseExpired(t.Context()))
		m.must(nil, db.DropBefore(t.Context(), twinStart.Add(36*time.Hour).UnixMilli()))
	})
	m.compare("erased", 0)
	m.settle()
	m.compare("written again", 1)
}
