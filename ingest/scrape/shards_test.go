package scrape

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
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

	// The markers of targets that are gone come after those that a handover would have written.
	stayed := scraped(first)
	first.apply(file(1, 0))
	gone := stayed[slices.IndexFunc(stayed, func(name string) bool { return name != "t0" })]
	eventually(t, first.is(fmt.Sprintf("m{instance=%q}", gone), staleNaN))
	for _, moved := range scraped(second) {
		if err := first.is(fmt.Sprintf("m{instance=%q}", moved), 1)(); err != nil {
			t.Errorf("after the handover: %v", err)
		}
	}

	// The limit counts the targets of all shards.
	second.apply(file(targets, targets-1))
	eventually(t, func() error {
		if up := scraped(second); len(up) > 0 {
			return fmt.Errorf("%v are up above the limit", up)
		}
		return nil
	})
}
