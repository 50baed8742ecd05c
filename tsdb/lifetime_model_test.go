package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
)

// TestLifetimesModel lets weeks pass with random lifetimes, which change meanwhile,
// writes, late ones too, deletions, flushes, seals, windows being made, rewrites,
// drops, restarts, stores that fail and crashes in the midst of any of these, and
// compares samples and windows with a plain map. VARVE_LIFETIMES_ROUNDS sets the
// number of seeds, VARVE_LIFETIMES_SEED the first one.
//
//test:unraced
func TestLifetimesModel(t *testing.T) {
	rounds, first := 3, seeds.Of(t)
	if n, err := strconv.Atoi(os.Getenv("VARVE_LIFETIMES_ROUNDS")); err == nil {
		rounds = n
	}
	if n, err := strconv.ParseUint(os.Getenv("VARVE_LIFETIMES_SEED"), 10, 64); err == nil {
		first = n
	}
	t.Logf("%d rounds from seed %d", rounds, first)
	var figures lifetimeFigures
	for i := range uint64(rounds) {
		if err := newLifetimeModel(t, first+i, bugNone, &figures).run(); err != nil {
			t.Fatalf("seed %d, %v", first+i, err)
		}
	}
	t.Logf("%+v", figures)
	if rounds >= 30 && (figures.Erased == 0 || figures.Deleted == 0 || figures.Crashes == 0 || figures.Stored == 0 || figures.Late == 0) {
		t.Errorf("the rounds did not cover what they should: %+v", figures)
	}
}

// TestLifetimesModelFindsBugs shows that the test above can fail.
//
//test:unraced
func TestLifetimesModelFindsBugs(t *testing.T) {
	for name, bug := range map[string]lifetimeBug{"commits are not synced": bugUnsynced, "a clock ahead is believed": bugClock, "samples go before their windows are made": bugEager} {
		seed, found := seeds.Of(t), false
		for i := uint64(0); i < 60 && !found; i++ {
			if err := newLifetimeModel(t, seed+i, bug, &lifetimeFigures{}).run(); err != nil {
				t.Logf("%s: seed %d, %v", name, seed+i, err)
				found = true
			}
		}
		if !found {
			t.Errorf("%s, and nobody noticed", name)
		}
	}
}

type lifetimeBug int

const (
	bugNone lifetimeBug = iota
	bugUnsynced
	bugClock
	bugEager
)

// lifetimeFigures tell what the rounds covered.
type lifetimeFigures struct {
	Erased  int // partitions rewritten
	Deleted uint64
	Crashes int // in the midst of something
	Failed  int // calls, as the store did
	Stored  int // partitions read as windows
	Late    int // of these, those read together with samples
}

type lifetimeModel struct {
	t        *testing.T
	r        *rand.Rand
	bug      lifetimeBug
	figures  *lifetimeFigures
	memory   *faultyStore // nil: the store is on files
	files    *fault.CrashableFS
	hooks    *fault.WriteHooks
	disk     *pebblekv.Store
	db       *DB
	now      time.Time
	policies []Lifetime
	known    []labels.Labels
	truth    lifetimeTruth
}

func newLifetimeModel(t *testing.T, seed uint64, bug lifetimeBug, figures *lifetimeFigures) *lifetimeModel {
	m := &lifetimeModel{t: t, r: rand.New(rand.NewPCG(seed, 3)), bug: bug, figures: figures, now: testNow, truth: newLifetimeTruth()}
	for i := range 12 {
		ls := labels.FromStrings("__name__", []string{"m", "n"}[i%2], "env", []string{"dev", "prod", "test"}[i%3], "i", strconv.Itoa(i))
		m.known = append(m.known, ls)
	}
	if bug == bugNone && m.r.IntN(2) == 0 {
		m.memory = &faultyStore{Store: memkv.New(memkv.Options{})}
	} else {
		m.files = fault.NewCrashableFS()
	}
	m.choosePolicies()
	m.open()
	return m
}

// choosePolicies chooses how long samples are kept; windows are kept for ever.
func (m *lifetimeModel) choosePolicies() {
	m.policies = nil
	for _, line := range []string{`raw {env="dev"} 30h`, `raw m 50h`, `raw {env=~"t.*"} 80h`, `7 all 1h`, `raw n{env="prod"} 0h`} {
		if l, err := parseLifetime(line); err == nil && m.r.IntN(2) == 0 {
			m.policies = append(m.policies, l)
		}
	}
	l, err := parseLifetime(fmt.Sprintf("raw all %dh", m.r.IntN(2)*120))
	if err != nil {
		panic(err)
	}
	m.policies = append(m.policies, l)
	if m.db != nil {
		m.db.SetLifetimes(m.policies)
	}
}

func (m *lifetimeModel) open() {
	var store kv.Store = m.memory
	if m.files != nil {
		m.hooks = fault.NewWriteHooks(m.files)
		disk, err := pebblekv.Open("data", pebblekv.Options{FS: m.hooks, Reserve: -1, Fatal: func(err error) { m.t.Errorf("store failed: %v", err) }})
		if err != nil {
			m.t.Fatal(err)
		}
		m.disk, store = disk, disk
		if m.bug == bugUnsynced {
			store = unsyncedStore{disk}
		}
	}
	db, err := Start(context.Background(), store, Options{Now: func() time.Time { return m.now }, Random: m.r.Uint64, BacklogMax: 1 << 20})
	if err != nil {
		m.t.Fatal(err)
	}
	db.SetLifetimes(m.policies)
	setDownsampling(m.t, db)
	m.db = db
}

func (m *lifetimeModel) close() {
	m.db.Close()
	if m.disk != nil {
		if err := m.disk.Close(); err != nil {
			m.t.Errorf("close store: %v", err)
		}
	}
}

func (m *lifetimeModel) run() error {
	defer m.close()
	for i := range 50 {
		if err := m.step(); err != nil {
			return fmt.Errorf("step %d: %w", i, err)
		}
	}
	return nil
}

func (m *lifetimeModel) step() error {
	ctx := context.Background()
	m.now = m.now.Add(time.Duration(m.r.Int64N(int64(6 * time.Hour))))
	if m.r.IntN(8) == 0 {
		m.choosePolicies()
	}
	m.truth.age(m)
	if err := m.disturbed(ctx, m.upkeep()); err != nil {
		return err
	}
	if m.r.IntN(8) == 0 {
		m.close()
		m.open()
	}
	if err := m.write(ctx); err != nil {
		return err
	}
	return m.check(ctx)
}

// upkeep chooses what is done.
func (m *lifetimeModel) upkeep() func(context.Context) error {
	switch m.r.IntN(9) {
	case 0:
		return m.db.Flush
	case 1, 2:
		return func(ctx context.Context) error {
			_, err := m.db.Seal(ctx)
			return err
		}
	case 3, 4:
		return func(ctx context.Context) error {
			_, err := m.db.Downsample(ctx)
			return err
		}
	case 5:
		return m.erase
	case 6:
		return m.drop
	case 7:
		return m.delete
	}
	return func(context.Context) error { return nil }
}

// disturbed does something while the store may fail, or the power.
func (m *lifetimeModel) disturbed(ctx context.Context, do func(context.Context) error) error {
	switch {
	case m.r.IntN(3) > 0:
		return settled(do(ctx))
	case m.files != nil:
		return m.crashIn(ctx, do)
	}
	left := m.r.IntN(3)
	m.memory.setFault(func(string) (bool, bool) { left--; return left < 0, false })
	err := do(ctx)
	m.memory.setFault(nil)
	if errors.Is(err, errInjected) {
		m.figures.Failed++
		return nil
	}
	return settled(err)
}

func settled(err error) error {
	if errors.Is(err, errUnsettled) {
		return nil
	}
	return err
}

// crashIn goes on with what a crash at a random write of do leaves.
func (m *lifetimeModel) crashIn(ctx context.Context, do func(context.Context) error) error {
	left := 1 + m.r.IntN(40)
	unsynced, seed := []int{0, 50, 100}[m.r.IntN(3)], m.r.Uint64()
	if m.bug == bugUnsynced {
		unsynced = 0
	}
	var mu sync.Mutex // guards left and after
	var after *vfs.MemFS
	m.hooks.Before(func(string) error {
		mu.Lock()
		defer mu.Unlock()
		if left--; left == 0 {
			after = m.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rand.New(rand.NewPCG(seed, 4))})
		}
		return nil
	})
	err := do(ctx)
	m.hooks.Before(nil)
	mu.Lock()
	left = 0 // no write that is still under way takes another
	mu.Unlock()
	if after == nil || err != nil {
		return settled(err)
	}
	m.figures.Crashes++
	m.close()
	m.files = &fault.CrashableFS{MemFS: after}
	m.open()
	return nil
}

// erase has what has expired believed and taken out, if it is worth it.
func (m *lifetimeModel) erase(ctx context.Context) error {
	now := m.now
	if m.bug == bugClock {
		now = now.Add(40 * time.Hour)
	}
	if m.bug == bugEager {
		_ = m.db.windows.Set(nil)
		defer setDownsampling(m.t, m.db)
	}
	m.db.Believe(now)
	for {
		more, err := m.db.EraseExpired(ctx)
		if err != nil || !more {
			return err
		}
		m.figures.Erased++
	}
}

// drop drops the partitions that have expired whatever their series.
func (m *lifetimeModel) drop(ctx context.Context) error {
	m.db.Believe(m.now)
	parts, err := m.db.Partitions()
	if err != nil {
		return err
	}
	var gone []Partition
	for _, p := range parts {
		if e := m.db.lifetimes.ExpiryAt(p.Tenant, p.Resolution, m.now); p.End <= e.First {
			gone = append(gone, p)
		}
	}
	return m.db.Drop(ctx, gone)
}

// delete deletes a random range of some series. After a crash it has happened if it is
// on record.
func (m *lifetimeModel) delete(ctx context.Context) error {
	name := []string{"m", "n"}[m.r.IntN(2)]
	env := []string{"dev", "prod", "test"}[m.r.IntN(3)]
	from := m.now.Add(-time.Duration(m.r.Int64N(int64(150 * time.Hour)))).UnixMilli()
	d := Deletion{
		Tenant: series.DefaultTenant, Min: from, Max: from + m.r.Int64N(30*3_600_000),
		Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", name), labels.MustNewMatcher(labels.MatchEqual, "env", env)}},
	}
	concerned := func(ls labels.Labels) bool { return ls.Get("__name__") == name && ls.Get("env") == env }
	m.truth.pending = func() { m.truth.delete(m, concerned, d.Min, d.Max) }
	before := len(m.known) // any number: only the difference counts
	if list, err := m.db.deletions.recorded(); err == nil {
		before = len(list)
	}
	m.truth.recorded = before
	report, err := m.db.Delete(ctx, d)
	m.figures.Deleted += report.Samples
	return err
}

// write sends samples of the last days, some of which have expired.
func (m *lifetimeModel) write(ctx context.Context) error {
	if err := m.truth.settle(m); err != nil {
		return err
	}
	var b series.Batch
	stored := 0
	for range 8 {
		ls := m.known[m.r.IntN(len(m.known))]
		at := m.now.Add(-time.Duration(m.r.Int64N(int64(60 * time.Hour)))).UnixMilli()
		if !m.truth.takes(ls, at) {
			continue
		}
		if reason, detail := b.AddSeries(ls); reason != "" {
			return errors.New(detail)
		}
		v := float64(m.r.IntN(1000))
		b.AddSample(at, 0, v)
		if at >= m.oldest(ls) {
			stored++
			m.truth.add(ls, at, v)
		}
	}
	outcome, err := m.db.Append(ctx, series.DefaultTenant, &b)
	if err == nil && outcome.Samples != stored {
		err = fmt.Errorf("stored %d samples, want %d: %s", outcome.Samples, stored, outcome.Refused)
	}
	return err
}

// oldest returns the time before which a series's samples have expired.
func (m *lifetimeModel) oldest(ls labels.Labels) int64 {
	for _, l := range m.policies {
		if l.Applies != nil && !l.Applies(series.DefaultTenant, block.Raw) {
			continue
		}
		met := true
		for _, ms := range l.Selectors {
			for _, x := range ms {
				met = met && x.Matches(ls.Get(x.Name))
			}
		}
		if met && l.Keep > 0 {
			return m.now.Add(-l.Keep).UnixMilli()
		} else if met {
			break
		}
	}
	return lifetime.Forever
}
