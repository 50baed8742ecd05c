package shardtest

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

// figure returns the sum of a metric's series over some nodes.
func (f *fleet) figure(metric string, nodes ...int) (sum float64) {
	f.t.Helper()
	found := false
	for _, i := range nodes {
		for line := range strings.Lines(f.get(i, "/metrics").body) {
			if strings.HasPrefix(line, metric+" ") || strings.HasPrefix(line, metric+"{") {
				value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
				f.must(err)
				sum += value
				found = true
			}
		}
	}
	if !found {
		f.t.Fatalf("no node has the metric %s", metric)
	}
	return sum
}

// terms returns the leader and the term of each log, as each node sees them.
func (f *fleet) terms(nodes ...int) (seen string) {
	for _, i := range nodes {
		for _, g := range f.member(i).Status().Groups {
			seen += fmt.Sprint(g.Leader, ":", g.Term, " ")
		}
	}
	return seen
}

// Each node takes all kinds of requests at once. With -v the test prints the prices that the manual gives.
func TestZonesFarApart(t *testing.T) {
	const trip = 70 * time.Millisecond
	rounds, series := 12, 20
	if seeds.Long() {
		rounds, series = 300, 500
	}
	withFleet(t, layout{shards: []int{3, 3}, zones: 3, apart: trip / 2}, func(f *fleet) {
		all := []int{1, 2, 3, 4, 5, 6}
		f.share(false)
		kinds := []struct {
			name  string
			trips time.Duration // at most, in the median
			send  func(i int) response
		}{
			{"write of samples", 3, func(i int) response {
				lines := strings.ReplaceAll(gauges(series, time.Now()), "{", fmt.Sprintf(`{node="%d",`, i))
				return f.ask(i, http.MethodPost, "/api/v1/import/prometheus", lines)
			}},
			{"write of a key", 4, func(i int) response { return f.ask(i, http.MethodPut, fmt.Sprint("/kv/v1/default/k", i), "v") }},
			{"read of a key", 3, func(i int) response { return f.get(i, fmt.Sprint("/kv/v1/default/k", i)) }},
			{"query", 5, func(i int) response { return f.get(i, instant("sum(gauge)", time.Now())) }},
		}
		for _, i := range all { // Connections are made, and the nodes learn how long their peers take.
			for _, kind := range kinds {
				f.await(kind.name, func() bool { return kind.send(i).code/100 == 2 })
			}
		}
		time.Sleep(3 * time.Second)
		terms, revision, logged := f.terms(all...), f.current().Version, len(f.log.String())
		hedges := f.figure("varve_spread_hedges_total", all...)
		var senders sync.WaitGroup
		for _, kind := range kinds {
			for _, i := range all {
				senders.Go(func() {
					var took []time.Duration
					for range rounds {
						time.Sleep(time.Duration(100+7*i) * time.Millisecond)
						began := time.Now()
						if r := kind.send(i); r.code/100 != 2 {
							f.t.Errorf("%s at n%d: %.300s", kind.name, i, r)
						}
						took = append(took, time.Since(began))
					}
					slices.Sort(took)
					f.t.Logf("%s at n%d: median %s, longest %s", kind.name, i, took[rounds/2], took[rounds-1])
					if took[rounds/2] > kind.trips*trip {
						f.t.Errorf("%s at n%d takes more than %d round trips", kind.name, i, kind.trips)
					}
				})
			}
		}
		senders.Wait()
		if now := f.terms(all...); now != terms || f.current().Version != revision {
			f.t.Errorf("leaders or slots have changed: %s, and before %s", now, terms)
		}
		if hedges = f.figure("varve_spread_hedges_total", all...) - hedges; hedges*50 > float64(rounds*len(all)) {
			f.t.Errorf("%v hedges in %d queries", hedges, rounds*len(all))
		}
		for line := range strings.Lines(f.log.String()[logged:]) {
			if !strings.Contains(line, "level=INFO") || strings.Contains(line, "leadership") {
				f.t.Errorf("a node has logged: %s", line)
			}
		}
		f.t.Log("leaders:", terms)
	})
}
