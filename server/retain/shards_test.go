package retain

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// shard is one of a single node, whose log takes a decision at once.
type shard struct {
	*calltest.Node
	retention *Retention
	settings  atomic.Pointer[config.Common]
	changed   func()
	reopened  atomic.Int32
}

func (s *shard) Settings() (config.Common, bool)       { return *s.settings.Load(), true }
func (s *shard) OnSettings(f func())                   { s.changed = f }
func (*shard) Shared() (config.Shared, error)          { return nil, nil }
func (*shard) DropBefore(context.Context, int64) error { return errors.New("nothing has expired") }
func (*shard) Leads(uint16) bool                       { return true }
func (s *shard) Group(uint16) lead.Group               { return &s.Node.Group }
func (*shard) AnyFull() bool                           { return false }

func (s *shard) Settle(_ context.Context, c config.Common) error {
	s.settings.Store(&c)
	s.changed()
	return nil
}

func (s *shard) Reopen(ctx context.Context) error {
	s.reopened.Add(1)
	time.Sleep(time.Millisecond) // The entry is on its way.
	return s.retention.keeper.DB.Reopen(ctx)
}

func keepingDays(days time.Duration) config.Common {
	c := config.Defaults().Common()
	c.Retention.Time = days * 24 * time.Hour
	return c
}

// startShards gives the second shard a clock that is ahead.
func startShards(t *testing.T, ahead time.Duration) (first, second *shard) {
	m := placement.Initial()
	m.Shards = append(m.Shards, placement.Shard{Number: 2, State: placement.Active})
	nodes := calltest.New(t, m)
	start := func(number placement.Number, now func() time.Time) *shard {
		s := &shard{Node: nodes.Add(number)}
		s.settings.Store(new(keepingDays(30)))
		store := memkv.New(memkv.Options{})
		known, failed := tenant.Open(t.Context(), store, tenant.Options{})
		db, err := tsdb.Open(t.Context(), store, tsdb.Options{Now: now, Random: func() uint64 { return 1 }})
		if err := errors.Join(failed, err); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		s.retention = Open(t.Context(), Keeper{Store: store, DB: db, Known: known},
			Cluster{Decisions: s, Members: s, Days: s, Directory: s.Directory, Client: s.Client},
			Options{Obeyed: func(own config.Config) config.Config { return own.Obey(*s.settings.Load()) },
				Config: config.Defaults, Now: now, Log: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
		s.retention.Serve(s.Server)
		return s
	}
	return start(1, time.Now), start(2, func() time.Time { return time.Now().Add(ahead) })
}

func TestAShardRemovesNothingUnderSettingsThatMayBeOld(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first, second := startShards(t, 0)
		wants := func(what string, err error, days time.Duration, current bool) {
			t.Helper()
			r := second.retention
			if got := r.current(t.Context()); err != nil || got != current || r.policy().Keep != days*24*time.Hour {
				t.Errorf("%s: shard 2 keeps %s, and takes that for current: %t, %v", what, r.policy().Keep, got, err)
			}
		}
		wants("after a change", first.retention.Settle(keepingDays(60), time.Second), 60, true)
		second.Node.Group.Resign()
		err := first.retention.Settle(keepingDays(90), time.Second)
		second.Node.Group.Lead()
		wants("after a missed change", err, 60, false)
		wants("after it has fetched them", second.retention.followFirst(t.Context()), 90, true)

		first.Stop()
		wants("without shard 1", nil, 90, false)
	})
}

func TestAShardWhoseClockIsFarAheadRemovesNothing(t *testing.T) {
	for ahead, want := range map[time.Duration]bool{aheadOfFirstMax - time.Hour: true, aheadOfFirstMax + time.Hour: false} {
		bubble.Test(t, func(t *testing.T) {
			if _, second := startShards(t, ahead); second.retention.current(t.Context()) != want {
				t.Errorf("%s ahead: want current to be %t", ahead, want)
			}
		})
	}
}

func TestDaysStayClosedUntilAllShardsCanOpenThem(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first, second := startShards(t, 0)
		wants := func(want string) {
			t.Helper()
			a, b := first.retention.keeper.DB, second.retention.keeper.DB
			dropped := time.Now().AddDate(0, 0, -3).UnixMilli()
			failed := errors.Join(a.DropBefore(t.Context(), dropped), b.DropBefore(t.Context(), dropped))
			got, err := first.retention.reopen(t.Context())
			closed := want != ""
			if err = errors.Join(failed, err); err != nil || !strings.Contains(got, want) || a.HasClosedDays() != closed || b.HasClosedDays() != closed {
				t.Errorf("%q (%v), want %q; closed: %t, %t", got, err, want, a.HasClosedDays(), b.HasClosedDays())
			}
		}
		wants("")
		second.Stop()
		wants("shard 2 does not respond")
	})
}

func TestAWriteToAllShardsOpensTheirDaysOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first, second := startShards(t, 0)
		dropped := time.Now().AddDate(0, 0, -3).UnixMilli()
		first.retention.refuseBefore(dropped)
		if err := second.retention.keeper.DB.DropBefore(t.Context(), dropped); err != nil {
			t.Fatal(err)
		}
		var writes sync.WaitGroup
		for i, s := range []*shard{first, second} {
			writes.Go(func() {
				time.Sleep(time.Duration(i) * time.Microsecond)
				if obstacle, err := s.retention.reopen(t.Context()); obstacle != "" || err != nil {
					t.Errorf("shard %d: %q, %v", i+1, obstacle, err)
				}
			})
		}
		writes.Wait()
		if n := second.reopened.Load(); n != 1 {
			t.Errorf("shard 2 has logged %d reopenings, want 1", n)
		}
	})
}
