package scrape

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
)

// feed is a discovery whose groups a test sends.
type feed struct {
	discovery.StaticConfig
	groups  chan []*targetgroup.Group
	running atomic.Int32
}

func newFeed() *feed { return &feed{groups: make(chan []*targetgroup.Group)} }

func (f *feed) NewDiscoverer(discovery.DiscovererOptions) (discovery.Discoverer, error) {
	return f, nil
}

func (f *feed) Run(ctx context.Context, to chan<- []*targetgroup.Group) {
	f.running.Add(1)
	defer f.running.Add(-1)
	for ctx.Err() == nil {
		select {
		case groups := <-f.groups:
			to <- groups
		case <-ctx.Done():
		}
	}
}

func groupOf(source string, addresses ...string) *targetgroup.Group {
	g := &targetgroup.Group{Source: source, Labels: model.LabelSet{"__meta_source": model.LabelValue(source)}}
	for _, address := range addresses {
		g.Targets = append(g.Targets, model.LabelSet{model.AddressLabel: model.LabelValue(address)})
	}
	return g
}

// add sets an added job that is scraped fast, unless fields say otherwise.
func (r *rig) add(name, fields string, found map[string]discovery.Config) {
	c := r.parse(fmt.Sprintf("global: {scrape_interval: 100ms}\nscrape_configs: [{job_name: %s, %s}]", name, fields))
	r.scraper.SetAdded(name, &AddedJob{
		Config: c.loaded.ScrapeConfigs[0], Discoveries: found,
		Guard: func([]*targetgroup.Group) func(labels.Labels) error {
			return func(target labels.Labels) error {
				if target.Has("forbidden") {
					return errors.New("it is forbidden")
				}
				return nil
			}
		},
		Explain: func(groups []*targetgroup.Group) string { return fmt.Sprint(len(groups), " groups give nothing") },
	})
}

func listing(key string, addresses ...string) map[string]discovery.Config {
	return map[string]discovery.Config{key: discovery.StaticConfig{groupOf(key, addresses...)}}
}

func (r *rig) describes(name, want string) func() error {
	return func() error {
		if targets, reason := r.scraper.AddedTargets(name); fmt.Sprint(targets, " ", reason) != want {
			return fmt.Errorf("%s has %d targets and the reason %q, want %q", name, targets, reason, want)
		}
		return nil
	}
}

// loopsOf returns the loops of a job, which stay the same unless it is disturbed.
func (r *rig) loopsOf(name string) (all []*loop) {
	job := r.scraper.live.Load().allJobs()[name]
	job.mu.Lock()
	defer job.mu.Unlock()
	for _, l := range job.loops {
		all = append(all, l)
	}
	return all
}

func TestAnAddedJobComesAndGoesAlone(t *testing.T) {
	target := serve(t, "a 1\n")
	r := start(t, job("", target.address()), nil)
	found := listing("shop", target.address())
	r.add("stays", "", found)
	r.add("goes", "", found)
	for _, name := range []string{"j", "stays", "goes"} {
		eventually(t, r.is(`a{job="`+name+`"}`, 1))
	}
	before := slices.Concat(r.loopsOf("j"), r.loopsOf("stays"))

	r.add("stays", "", found) // as after a change of another endpoint of its monitor
	r.add("goes", "relabel_configs: [{target_label: team, replacement: blue}]", found)
	eventually(t, r.is(`a{job="goes",team="blue"}`, 1))
	eventually(t, r.is(`a{job="goes",team=""}`, staleNaN))
	r.apply(job("", target.address()))
	r.scraper.SetAdded("goes", nil)
	eventually(t, r.is(`a{job="goes",team="blue"}`, staleNaN))
	eventually(t, r.is(`up{job="goes",team="blue"}`, staleNaN))

	if !slices.Equal(before, slices.Concat(r.loopsOf("j"), r.loopsOf("stays"))) {
		t.Error("other jobs were restarted")
	}
	if pools := r.scraper.Pools(); !slices.Equal(pools, []string{"j", "stays"}) {
		t.Errorf("the jobs are %v", pools)
	}
}

func TestAJobThatIsRemovedRightAfterAChangeEndsItsSeries(t *testing.T) {
	target := serve(t, "a 1\n")
	r := start(t, "", nil)
	found := listing("shop", target.address())
	r.add("m", "scrape_interval: 1s", found)
	eventually(t, r.is("a", 1))
	first := r.loopsOf("m")
	r.add("m", "scrape_interval: 1s, sample_limit: 9", found) // The next loop takes over the series.
	eventually(t, func() error {
		if slices.Equal(first, r.loopsOf("m")) {
			return errors.New("the job has its first loop")
		}
		return nil
	})
	r.scraper.SetAdded("m", nil)
	eventually(t, r.is("a", staleNaN))
}

func TestAddedJobsShareADiscoveryAndTellWhyTheyLackTargets(t *testing.T) {
	target, pods := serve(t, "a 1\n"), newFeed()
	r := start(t, "", nil)
	found := map[string]discovery.Config{"shop": pods}
	keep := func(source string) string {
		return "relabel_configs: [{action: keep, source_labels: [__meta_source], regex: " + source + "}]"
	}
	r.add("web", keep("web"), found)
	r.add("db", keep("db"), found)
	r.add("guarded", "relabel_configs: [{target_label: forbidden, replacement: x}]", found)
	pods.groups <- []*targetgroup.Group{groupOf("web", target.address()), groupOf("idle"), {Source: "deleted"}}
	eventually(t, r.describes("web", "1 "))
	eventually(t, r.describes("db", "0 2 groups give nothing"))
	eventually(t, r.describes("guarded", "0 a target is refused and is not scraped: it is forbidden"))
	if f := r.scraper.Failures(); len(f) != 1 || f[0].Job != "guarded" || pods.running.Load() != 1 {
		t.Errorf("%d discoveries run, and the failures are %v", pods.running.Load(), f)
	}

	r.add("db", keep("web"), found) // It has dropped this group before.
	eventually(t, r.describes("db", "1 "))
	for _, name := range []string{"web", "db", "guarded"} {
		r.scraper.SetAdded(name, nil)
	}
	eventually(t, func() error {
		if pods.running.Load() > 0 || len(r.scraper.Pools()) > 0 {
			return errors.New("the discovery or a job goes on")
		}
		return nil
	})
}

func TestAHangingTargetDelaysNeitherAnotherAddedJobNorTheStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		hang := func(context.Context, string, string) (net.Conn, error) {
			<-t.Context().Done()
			return nil, t.Context().Err()
		}
		r := start(t, "", func(o *Options) {
			o.HTTP = []commonconfig.HTTPClientOption{commonconfig.WithDialContextFunc(hang)}
		})
		const slow = "scrape_interval: 1h, scrape_timeout: 1h"
		r.add("removed", slow, listing("a", "127.0.0.1:1"))
		r.add("stays", slow, listing("a", "127.0.0.1:1"))
		time.Sleep(time.Hour + time.Second) // Both scrape now.
		began := time.Now()
		r.scraper.SetAdded("removed", nil)
		time.Sleep(time.Second)
		r.add("new", slow, listing("a", "127.0.0.1:1"))
		eventually(t, r.describes("new", "1 "))
		r.stop()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the change and the stop took %v", took)
		}
	})
}

func TestAYieldingJobLeavesAURLToAnAddedJob(t *testing.T) {
	both, own := serve(t, "both 1\n"), serve(t, "own 1\n")
	r := start(t, job("", both.address(), own.address()), func(o *Options) { o.Yielding = []string{"j", "unknown"} })
	eventually(t, r.is(`both{job="j"}`, 1))
	r.add("other-path", "metrics_path: /other", listing("own", own.address()))
	r.add("m", "", listing("both", both.address()))
	eventually(t, r.is(`both{job="m"}`, 1))
	eventually(t, r.is(`own{job="other-path"}`, 1))
	eventually(t, r.is(`both{job="j"}`, staleNaN))
	if loops := r.loopsOf("j"); len(loops) != 1 {
		t.Errorf("the yielding job has %d targets", len(loops))
	}
	r.scraper.SetAdded("m", nil)
	eventually(t, r.is(`both{job="j"}`, 1))
}

func TestOnlyALeaderRunsAddedJobs(t *testing.T) {
	target := serve(t, "a 1\n")
	var group leadtest.Group
	r := start(t, "", func(o *Options) { o.Group = &group })
	r.add("m", "", listing("shop", target.address()))
	r.apply("") // Run has taken a turn.
	if pools := r.scraper.Pools(); len(pools) > 0 {
		t.Fatalf("a follower runs %v", pools)
	}
	for range 2 {
		group.Lead()
		eventually(t, r.describes("m", "1 "))
		eventually(t, r.is("a", 1))
		group.Resign()
		eventually(t, r.describes("m", "0 "+notStarted))
	}
	r.stop()
	for _, points := range r.selected("a") {
		if slices.ContainsFunc(points, point.stale) {
			t.Error("a former leader has ended the series")
		}
	}
}

func TestShardsShareTheTargetsOfAnAddedJob(t *testing.T) {
	const targets = 12
	g := groupOf("shop", slices.Repeat([]string{serve(t, "a 1\n").address()}, targets)...)
	for i := range g.Targets {
		g.Targets[i][model.InstanceLabel] = model.LabelValue(fmt.Sprint(i))
	}
	d := &division{working: []placement.Number{1}}
	var shards []*rig
	for _, n := range []placement.Number{1, 2} {
		r := start(t, "", func(o *Options) {
			o.Working = d.get
			o.Shard = n
		})
		r.add("m", "", map[string]discovery.Config{"shop": discovery.StaticConfig{g}})
		eventually(t, r.describes("m", "12 "))
		shards = append(shards, r)
	}
	d.set(1, 2)
	eventually(t, func() error {
		first, second := len(shards[0].scraper.Active()), len(shards[1].scraper.Active())
		if first == 0 || second == 0 || first+second != targets {
			return fmt.Errorf("the shards have %d and %d targets", first, second)
		}
		return nil
	})
}
