package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/s3test"
)

// Each kind of reader alone would fill the slots that it shares with readers of local days.
func TestLocalDaysDoNotWaitForTheBucket(t *testing.T) {
	flags := []string{"--query.max-concurrency=1", "--rules.max-concurrency=1", "--rules.enable-api"}
	for name, shards := range map[string][]int{"a node": nil, "two shards": {1, 1}} {
		t.Run(name, func(t *testing.T) {
			withArchive(t, layout{shards: shards, reference: true, flags: flags}, func(f *fleet, s3 *s3test.Server) {
				nodes := []int{1}
				if shards != nil {
					nodes = append(nodes, 2)
					f.share(false)
					f.awaitMoves()
				}
				f.write(1, hourlyLines("old", 20, pastDay(10))+hourlyLines("old", 20, pastDay(1)))
				f.finishDays(nodes...)
				f.awaitDrops(1, nodes...)
				answers := make(chan struct{})
				s3.Set(s3test.Faults{Before: func(*http.Request) { <-answers }})
				var readers sync.WaitGroup
				defer readers.Wait()
				defer close(answers)
				for _, r := range f.archivedReads() {
					method := http.MethodGet
					if r[1] != "" {
						method = http.MethodPost
					}
					want := f.demand(reference, method, r[0], r[1])
					readers.Go(func() {
						if got := f.ask(1, method, r[0], r[1]); got.String() != want.String() {
							f.t.Errorf("%s:\n got %.300s\nwant %.300s", r[0], got, want)
						}
					})
				}
				for _, rule := range [][2]string{{"slow", "count(count_over_time(old[20d]))"}, {"quick", "vector(7)"}} {
					group := fmt.Sprintf(`{name: %[1]s, interval: 1s, rules: [{record: %[1]s, expr: '%s'}]}`, rule[0], rule[1])
					f.demand(1, http.MethodPost, "/config/v1/rules/x", group)
					time.Sleep(4 * time.Second)
				}
				// A read that waited for a slot would outlast the patience of the archive's readers.
				within := fmt.Sprintf("match[]=old&start=%d", pastDay(1).Unix())
				for _, path := range []string{instant("old[12h]", pastDay(0)), "/api/v1/export?" + within, "/api/v1/labels?" + within} {
					f.same(1, path)
				}
				if got := f.get(1, instant("quick", time.Now())); !strings.Contains(got.body, `"7"`) {
					f.t.Errorf("the rule on local days has recorded %s; the rules are %s", got, f.get(1, "/api/v1/rules"))
				}
				f.contains("the queue", f.get(1, "/metrics"), "varve_query_archive_active 1\n", "varve_query_archive_queue_length 6\n")
			})
		})
	}
}
