package scrape

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	commonconfig "github.com/prometheus/common/config"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
)

// division is the shards that share the targets.
type division struct {
	mu      sync.Mutex
	working []placement.Number
	changed chan struct{}
}

func (d *division) get() ([]placement.Number, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.working, d.changed
}

func (d *division) set(working ...placement.Number) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.working = working
	close(d.changed)
	d.changed = nil
}

func TestShardsShareTargets(t *testing.T) {
	const targets = 12
	address := serve(t, "m 1\n").address()
	file := func(count, limit int) string {
		var groups []string
		for i := range count {
			groups = append(groups, fmt.Sprintf("{targets: ['%s'], labels: {instance: t%d}}", address, i))
		}
		const text = "scrape_configs: [{job_name: j, scrape_interval: 100ms, target_limit: %d, static_configs: [%s]}]"
		return fmt.Sprintf(text, limit, strings.Join(groups, ", "))
	}
	d := &division{working: []placement.Number{1}}
	shard := func(n placement.Number) *rig {
		return start(t, file(targets, 0), func(o *Options) {
			o.Working = d.get
			o.Shard = n
		})
	}
	first := shard(1)
	second := shard(2)
	scraped := func(r *rig) (names []string) {
		for _, target := range r.scraper.Active() {
			if target.Health == "up" {
				names = append(names, target.Labels.Get("instance"))
			}
		}
		return names
	}
	eventually(t, func() error {
		if n := len(first.selected("m")); n != targets || len(second.scraper.Active()) > 0 {
			return fmt.Errorf("the only working shard has scraped %d targets", n)
		}
		return nil
	})

	d.set(1, 2)
	eventually(t, func() error {
		a := scraped(first)
		b := scraped(second)
		twice := slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
		if len(a) == 0 || len(b) == 0 || len(a)+len(b) != targets || twice {
			return fmt.Errorf("the shards scrape %v and %v", a, b)
		}
		return nil
	})

	// The limit counts the targets of all shards.
	second.apply(file(targets, targets-1))
	eventually(t, func() error {
		if up := scraped(second); len(up) > 0 {
			return fmt.Errorf("%v are up above the limit", up)
		}
		return nil
	})
}

func TestATargetEndsBeforeItsNextShardScrapesIt(t *testing.T) {
	t.Run("steady", func(t *testing.T) { endMovedTarget(t, 0) })
	t.Run("just reloaded", func(t *testing.T) { endMovedTarget(t, 100) })
}

// endMovedTarget applies a sample_limit just before the move.
func endMovedTarget(t *testing.T, limit int) {
	bubble.Test(t, func(t *testing.T) {
		const file = "scrape_configs: [{job_name: j, scrape_interval: 10s, sample_limit: %d, static_configs: [{targets: [%s]}]}]"
		d := &division{working: []placement.Number{1}}
		const both = "'127.0.0.1:1', '127.0.0.1:2'"
		r := start(t, fmt.Sprintf(file, 0, both), func(o *Options) {
			o.Lookback = time.Minute
			o.Working = d.get
			o.Shard = 1
			o.Host = "varve"
			o.HTTP = append(o.HTTP, commonconfig.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) {
				return nil, net.ErrClosed
			}))
		})
		time.Sleep(time.Minute)
		r.apply(fmt.Sprintf(file, limit, both))
		d.set(2)
		time.Sleep(time.Second)
		unended := r.scraper.Unended()
		r.apply(fmt.Sprintf(file, limit, "'127.0.0.1:1'"))
		time.Sleep(time.Minute)
		if left := r.scraper.Unended(); unended != 2 || left != 0 {
			t.Errorf("%d targets are unended after the move, and %d a minute later", unended, left)
		}
		if err := errors.Join(r.is(`up{instance="127.0.0.1:1"}`, 0)(), r.is(`up{instance="127.0.0.1:2"}`, staleNaN)()); err != nil {
			t.Error(err)
		}
	})
}
