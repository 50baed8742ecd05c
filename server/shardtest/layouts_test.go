package shardtest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
)

func asTenant(name string) []string { return []string{"X-Scope-OrgID", name} }

// chooseLayout repeats the command until the cluster takes it.
func (f *fleet) chooseLayout(i int, query string) (r response) {
	f.t.Helper()
	for range 60 {
		if r = f.ask(i, http.MethodPost, commands+"layout?"+query, ""); r.code == http.StatusOK {
			return r
		}
		time.Sleep(time.Second)
	}
	f.t.Fatalf("%s: %v", query, r)
	return r
}

// tenantOn returns a name whose slot a shard owns.
func (f *fleet) tenantOn(shard placement.Number) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("shop", i); f.current().Owners()[placement.WholeSlot(name)] == shard {
			return name
		}
	}
}

// jobSeries returns a sample for each of three series in eight jobs, and in none.
func jobSeries(at time.Time) string {
	var lines strings.Builder
	for i := range 27 {
		fmt.Fprintf(&lines, "m{job=%q,i=\"%d\"} %d %d\n", strings.TrimSuffix(fmt.Sprint("j", i%9), "j8"), i, at.Unix()%1000+int64(i), at.UnixMilli())
	}
	return lines.String()
}

// readsOf returns queries and lookups of one selector.
func readsOf(selector string, end time.Time) []string {
	match := "?match[]=" + url.QueryEscape(selector)
	return []string{
		instant(selector+"[3d]", end), instant("sum(count_over_time("+selector+"[3d]))", end),
		ranged("sum(sum_over_time("+selector+"[1h]))", end.Add(-50*time.Hour), end, 10*time.Minute),
		"/api/v1/series" + match, "/api/v1/label/i/values" + match, "/api/v1/query_exemplars?query=" + url.QueryEscape(selector),
	}
}

func TestSmallWorkCostsTheSameOnAnyNumberOfShards(t *testing.T) {
	many := 4
	if seeds.Long() {
		many = 33
	}
	var costs []string
	for _, shards := range []int{2, many} {
		l := layout{shards: slices.Repeat([]int{1}, shards), reference: true, flags: []string{"--cluster.detour-after=0"}}
		withFleet(t, l, func(f *fleet) { costs = append(costs, f.smallWork(shards)) })
	}
	if costs[0] != costs[1] {
		t.Errorf("calls at 2 shards:\n%s\nat %d shards:\n%s", costs[0], many, costs[1])
	}
}

// smallWork returns the calls for a whole tenant and for one job of a split tenant, both on shard 2.
func (f *fleet) smallWork(shards int) (calls string) {
	f.share(false)
	f.awaitMoves()
	now, shop := time.Now(), f.tenantOn(2)
	f.chooseLayout(2, "layout=whole&tenant="+shop)
	f.chooseLayout(2, "layout=split&by=job&tenant=big")
	time.Sleep(5 * time.Second) // A write under the last map would be sent twice.
	job := 0
	for m := f.current(); m.Owners()[m.Hasher("big").Key(fmt.Appendf(nil, "job\xffx%d\xff", job))] != 2; {
		job++
	}
	selector := fmt.Sprintf(`m{job="x%d"}`, job)
	work := func() {
		f.write(1, "# HELP other It has no series.\n"+jobSeries(now), asTenant(shop)...)
		f.write(1, fmt.Sprintln(selector, 1, now.UnixMilli()), asTenant("big")...)
		for _, path := range append(readsOf("m", now), "/api/v1/labels", "/api/v1/metadata") {
			f.same(1, path, asTenant(shop)...)
		}
		for _, path := range append(readsOf(selector, now), "/api/v1/export?match[]="+url.QueryEscape(selector)) {
			f.same(1, path, asTenant("big")...)
		}
	}
	work()
	for line := range strings.Lines(f.get(1, "/metrics").body) {
		if strings.Contains(line, `calls_total{method="write"`) || strings.Contains(line, `calls_total{method="query.`) {
			calls += line
		}
	}
	f.contains("the calls", calls, `"write"} 2`+"\n", `view"} 15`+"\n") // one view beside that of shard 1
	if shards == 2 {
		return calls
	}
	f.same(3, instant("count(m)", now), asTenant(shop)...) // This shard does not know the tenant.
	f.kill(3)
	work()
	f.contains("a wide query", f.get(1, instant("m", now), asTenant("big")...), "503", "shard 3")
	f.contains("a choice", f.ask(1, http.MethodPost, commands+"layout?layout=whole&tenant=x", ""), "409", "shard 3 has not listed")
	return calls
}

func TestLayoutsAreChosenOrRefusedWithTheReason(t *testing.T) {
	l, place := backedUp(t, 1, 1)
	withFleet(t, l, func(f *fleet) {
		answers := func(query string, wanted ...string) {
			f.t.Helper()
			f.contains(query, f.ask(1, http.MethodPost, commands+"layout?"+query, ""), wanted...)
		}
		now := time.Now()
		f.write(1, jobSeries(now)+fmt.Sprintln(`m{job="j1"} 1`, now.UnixMilli()))
		answers("layout=whole", "400", "name either a tenant")
		answers("tenant=a&layout=half", "400", "whole or split")
		answers("tenant=a&layout=whole&by=job", "400", "not split by labels")
		answers("tenant=a&layout=split&by=job,le", "400", "cannot have the label le")
		answers("tenant=a&layout=split&by=job,job", "400", "twice")
		answers("tenant=anonymous&layout=split", "200")
		answers("tenant=anonymous&layout=split&by=job&dry_run=true", `"series":28,"lacking":3,"largest":4,"labels":"{job=\"j1\"}"`)
		if f.current().Revision != 0 {
			f.t.Fatal("the map has changed without a layout")
		}
		answers("tenant=anonymous&layout=whole", "200")
		answers("tenant=anonymous&layout=split&by=job", "200")
		comeback{shard: 1, how: byRestore}.keep(f, place)()
		f.awaitReady(1)
		f.chooseLayout(1, "tenant=shop&layout=whole")
		f.grow(1, 1, "replicas=1&history=all")
		f.awaitMoves()
		f.awaitReady(2)
		answers("tenant=anonymous&layout=whole", "409", "keeps its layout")
		f.contains("the list", f.get(2, commands+"layout"), `{"tenant":"anonymous","layout":{"by":["job"]}}`, `{"whole":true},"shard":`)
		for _, query := range []string{
			`m{job="j1"}`, `sum(m{job=~"j1|j2|j3"}) / sum(m{job="j4"})`, `m{job=""}`, `sum(m{job="a",job="b"})`, `absent(m{job="a",job="b"})`,
			`m{job="j1"} or info(label_replace(vector(1), "job", "j2", "", ""))`, `info(m{job="j1"})`, `max_over_time(sum(m{job="j5"})[5m:1s])`, `vector(1)`,
		} {
			if f.get(reference, instant(query, now)).code == http.StatusOK {
				f.same(2, instant(query, now))
			}
		}
		f.writeWhileNewTenantsChange(now)
	})
}

// writeWhileNewTenantsChange has tenants send their first samples to a shard that gets each map late.
func (f *fleet) writeWhileNewTenantsChange(at time.Time) {
	const tenants = 16
	f.network.Delay(f.nodes[1].address, f.nodes[2].address, 20*time.Millisecond)
	var writing sync.WaitGroup
	for i := range tenants {
		writing.Go(func() {
			time.Sleep(time.Duration(i) * 50 * time.Millisecond)
			f.contains("a first write", f.ask(2, http.MethodPost, "/api/v1/import/prometheus", jobSeries(at), asTenant(fmt.Sprint("t", i))...), "204")
		})
	}
	time.Sleep(300 * time.Millisecond)
	f.chooseLayout(1, "new_tenants=true&layout=whole")
	writing.Wait()
	if m := f.current(); m.Layout("t0").Whole || !m.Layout(fmt.Sprint("t", tenants-1)).Whole {
		f.t.Errorf("the change has met no write: %+v", m.Layouts)
	}
	for i := range tenants {
		f.wantValue(1, "count(m)", 27, asTenant(fmt.Sprint("t", i))...)
	}
}

func TestAStoreFromBeforeASplitCountsNoSeriesTwice(t *testing.T) {
	for _, c := range comebacks {
		t.Run(c.name, func(t *testing.T) {
			if c.how != byRestore && !seeds.Long() {
				t.Skip("it runs with VARVE_LONG=1")
			}
			l, place := backedUp(t, 0, 1, 1)
			withFleet(t, l, func(f *fleet) {
				f.share(false)
				f.awaitMoves()
				now, other := time.Now(), 3-c.shard
				then := now.Add(-24 * time.Hour)
				own, foreign := f.tenantOn(placement.Number(c.shard)), f.tenantOn(placement.Number(other))
				f.chooseLayout(1, "new_tenants=true&layout=whole")
				f.write(1, jobSeries(then)+jobSeries(now), asTenant(own)...)
				f.write(1, jobSeries(then), asTenant(foreign)...)
				back := c.keep(f, place)
				f.chooseLayout(1, "layout=split&tenant="+own)
				f.chooseLayout(1, "layout=split&tenant="+foreign)
				f.awaitMoves()
				back()
				for range 2 { // while it hides the series, and when it has erased them
					f.contains("count", f.firstAnswerOf(other, instant("count(m)", then), own), `,"27"]`)
					f.same(other, instant("sum(sum_over_time(m[3d]))", now), asTenant(own)...)
					time.Sleep(5 * time.Second)
				}
				f.contains("history that came since", f.get(other, instant("count(m)", then), asTenant(foreign)...), "history has moved")
			})
		})
	}
}

// firstAnswerOf is firstAnswer for a tenant.
func (f *fleet) firstAnswerOf(i int, path, tenant string) (r response) {
	f.t.Helper()
	f.await("an answer", func() bool {
		r = f.get(i, path, asTenant(tenant)...)
		return r.code != http.StatusServiceUnavailable
	})
	return r
}

// layoutWalk takes random steps under late writes.
type layoutWalk struct {
	*fleet
	random *rand.Rand
	end    time.Time
	writes int
}

var walkTenants = []string{"anonymous", "a", "b"}

func TestRandomChangesOfLayoutsAndShardsKeepAllAnswers(t *testing.T) {
	count, steps := uint64(1), 8
	if seeds.Long() {
		count, steps = 12, 16
	}
	for seed := range count {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cached := func(o *server.Options) { o.CacheCostMin = -1 }
			withFleet(t, layout{shards: []int{1}, spares: 3, reference: true, options: cached}, func(f *fleet) {
				w := &layoutWalk{fleet: f, random: rand.New(rand.NewPCG(seed, 1)), end: time.Now()}
				f.chooseLayout(1, "new_tenants=true&layout=whole")
				w.writeLate(1)
				f.chooseLayout(1, "tenant=anonymous&layout=split&by=job")
				f.grow(1, 3, "replicas=1&spares=n2,n3&history="+oneOf(w.random, "all", "none"))
				f.awaitReady(2, 3)
				for _, step := range w.random.Perm(steps) {
					var writing sync.WaitGroup
					at := oneOf(w.random, f.members(oneOf(w.random, f.current().Working()...))...)
					writing.Go(func() { w.writeLate(at) })
					w.step(step % 8)
					writing.Wait()
					w.compare()
					w.writeLate(1) // Only the reports of the shards tell the cache of these.
					w.compare()
					time.Sleep(oneOf(w.random, 0, 3*time.Second, 3*time.Second))
				}
				w.compare() // A restart has emptied the cache, if it was the last step.
				w.compare()
				if f.figure("varve_query_cache_hits_total", 1) == 0 {
					t.Error("no answer came from the cache")
				}
			})
		})
	}
}

// writeLate sends samples of the last two days, and repeats them as a sender does.
func (w *layoutWalk) writeLate(first int) {
	w.writes++
	lines := jobSeries(w.end.Add(-time.Duration(w.writes*431%2880) * time.Minute))
	for _, name := range walkTenants {
		for _, i := range []int{reference, first} {
			for try := 0; w.ask(i, http.MethodPost, "/api/v1/import/prometheus", lines, asTenant(name)...).code/100 != 2; try++ {
				if i = min(i, 1); try == 600 {
					w.t.Errorf("the cluster takes no samples of %s", name)
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
	}
}

// step takes one of eight steps. The cluster may refuse a command while another one is under way.
func (w *layoutWalk) step(kind int) {
	try := func(command string) { w.t.Logf("%s: %.130s", command, w.ask(1, http.MethodPost, commands+command, "")) }
	shard := oneOf(w.random, w.current().Working()...)
	switch kind {
	case 0, 1:
		w.chooseLayout(1, "layout=split&tenant="+walkTenants[1+kind]+[]string{"", "&by=job"}[kind])
	case 2:
		try("grow?replicas=1&history=" + oneOf(w.random, "all", "none"))
		w.await("the grow", w.formed)
		for _, n := range w.current().Working() {
			w.leader(n)
		}
	case 3, 4:
		try(fmt.Sprint("drain?shard=", shard))
	case 5:
		try("cancel?shard=1")
	case 6:
		time.Sleep(time.Second) // The writes of this step come first, also at the reference.
		path := fmt.Sprintf(`/api/v1/admin/tsdb/delete_series?match[]=m{i="%d"}`, w.random.IntN(27))
		w.both(1, http.MethodPost, path, "", asTenant(oneOf(w.random, walkTenants...))...)
	case 7:
		i := w.leader(shard)
		w.kill(i)
		w.start(i)
		w.awaitReady(i)
	}
	if kind == 4 || w.random.IntN(6) == 0 {
		try("cancel")
	}
}

func (w *layoutWalk) compare() {
	for _, name := range walkTenants {
		w.firstAnswerOf(1, instant("count_over_time(m[3d])", w.end), name)
		for _, selector := range []string{`m{job="j1"}`, `m{job=~"j2|j3"}`, `m{job!="j1"}`} {
			reads := readsOf(selector, w.end)
			w.same(1, reads[2], asTenant(name)...)
			w.same(1, oneOf(w.random, reads[0], reads[1], reads[3]), asTenant(name)...)
		}
	}
}
