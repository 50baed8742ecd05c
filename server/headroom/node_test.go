package headroom

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/tsdb"
)

const mib = 1 << 20

// model is a node whose work takes time, even if it finds nothing to do.
type model struct {
	*Node
	lock                 sync.Mutex
	spare, flushes, old  int64
	compactions, uploads int
	failure              error
}

func (m *model) start(t *testing.T) *model {
	work := func(do func()) {
		time.Sleep(2 * time.Second)
		m.lock.Lock()
		defer m.lock.Unlock()
		do()
	}
	m.Node = NewNode(Options{
		Log: slog.New(slog.DiscardHandler), Waiting: func() []archive.WaitingDay { return nil },
		Measure: func() (Disk, error) {
			m.lock.Lock()
			defer m.lock.Unlock()
			stored := tsdb.Footprint{Stored: (1 + m.old + m.flushes) * mib, Old: m.old * mib}
			return Disk{Footprint: stored, Spare: m.spare * mib, LeastSpare: m.spare * mib, Reserve: 20 * mib}, nil
		},
		Compact: func(context.Context) error {
			work(func() { m.spare, m.flushes, m.compactions = m.spare+m.flushes, 0, m.compactions+1 })
			return nil
		},
		Move: func(_ context.Context, haste *archive.Haste) error {
			if haste != nil && m.failure == nil {
				work(func() { m.spare, m.old, m.uploads = m.spare+m.old, 0, m.uploads+1 })
			}
			return m.failure
		},
	})
	var running sync.WaitGroup
	running.Go(func() { _ = m.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return m
}

// pause asks as a paused import does, until the nodes are done.
func pause(t *testing.T, c *Cluster) Space {
	for range 60 {
		if s, err := c.Ask(t.Context(), true); err != nil {
			t.Fatal(err)
		} else if s.Working == "" {
			return s
		}
		time.Sleep(time.Second)
	}
	t.Fatal("the nodes are never done")
	return Space{}
}

func TestAPauseFreesOnlyWhatIsNeeded(t *testing.T) {
	for want, m := range map[string]*model{
		"80 MiB, compacted false, 0 uploads, 0 findings":                           {spare: 100, flushes: 50, old: 30},
		"100 MiB, compacted true, 0 uploads, 0 findings":                           {spare: 20, flushes: 100, old: 30},
		"120 MiB, compacted true, 1 uploads, 0 findings":                           {spare: 20, flushes: 10, old: 100},
		"0 MiB, compacted true, 0 uploads, 0 findings: live writes and compaction": {spare: 5, old: 1},
		"0 MiB, compacted true, 0 uploads, 1 findings: the archive is unreachable": {
			spare: 20, old: 100, failure: fmt.Errorf("s3://secret: %w", bucket.ErrAway),
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			s := pause(t, &Cluster{Own: m.start(t).Node})
			m.lock.Lock()
			defer m.lock.Unlock()
			got := fmt.Sprintf("%d MiB, compacted %t, %d uploads, %d findings: %s",
				s.AllowedBytes/mib, m.compactions > 0, m.uploads, len(m.Findings(t.Context())), s.Obstacle)
			if !strings.HasPrefix(got, want) || strings.Contains(got, "secret") {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestACrowdedDiskIsFreedUnasked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		crowded, roomy := (&model{spare: 100, old: 81}).start(t), (&model{spare: 100, old: 80}).start(t)
		time.Sleep(time.Minute)
		for m, want := range map[*model]int64{crowded: 0, roomy: 80 * mib} {
			if d, _ := m.o.Measure(); d.Old != want {
				t.Errorf("%+v, want %d old bytes", d, want)
			}
		}
	})
}

func TestTheFullestNodeOfAllShardsDecides(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := calltest.New(t, placement.Initial())
		own, follower, other := nodes.Add(1), nodes.Add(1), nodes.Add(2)
		nodes.Add(2) // It has an older release.
		(&model{spare: 10, flushes: 50}).start(t).Serve(follower.Server)
		(&model{spare: 5}).start(t).Serve(other.Server)
		c := &Cluster{Own: (&model{spare: 500}).start(t).Node, Client: own.Client}
		c.Shards = func() []placement.Number { return []placement.Number{1, 2} }
		if s := pause(t, c); s.AllowedBytes != 0 || !strings.Contains(s.Obstacle, "node n3") {
			t.Errorf("%+v", s)
		}
		other.Silent.Store(true)
		if s := pause(t, c); s != (Space{AllowedBytes: 50 * mib}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestAnImportStopsAboveTheMarginOfRetention(t *testing.T) {
	for limit, want := range map[uint64]int64{0: 10, 160: 30, 100_000: 10} {
		if got := (Disk{Spare: 200 * mib, Reserve: 20 * mib, SizeLimit: limit * mib}).margin() / mib; got != want {
			t.Errorf("with retention.size=%dMiB the margin is %d MiB, want %d", limit, got, want)
		}
	}
}
