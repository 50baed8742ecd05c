package shardtest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// replay sends the requests up to a time to a node, each at its own time. It returns the rest, and all replies.
func (f *fleet) replay(i int, requests []recorded.Request, until time.Time) (rest []recorded.Request, replies string) {
	for len(requests) > 0 && !requests[0].At.After(until) {
		time.Sleep(time.Until(requests[0].At))
		replies += f.demand(i, http.MethodPost, recorded.Path, string(requests[0].Body), "Content-Type", "application/x-protobuf").body
		requests = requests[1:]
	}
	time.Sleep(time.Until(until))
	return requests, replies
}

func TestMixedResourcesPageWithinAMinute(t *testing.T) {
	withShippedAlerts(t, layout{shards: []int{3}, file: "otlp: {separate-resources: false}", flags: []string{"--web.enable-lifecycle"}}, func(c *onCall) {
		follower := c.leader(1)%3 + 1
		requests := recorded.Load(t, time.Now().Add(330*time.Second), recorded.Hosts, recorded.Processes, recorded.Services, recorded.Spans)
		requests = slices.DeleteFunc(requests, func(r recorded.Request) bool { return r.At.Before(time.Now()) }) // They have no points.
		requests, replies := c.replay(follower, requests, requests[0].At.Add(time.Minute))
		c.contains("the replies", replies, "from several sources", "Set otlp.separate-resources")
		c.contains("the status", c.get(follower, "/api/v1/status/health").body,
			"mixed-resources", "Set otlp.separate-resources")
		c.want("VarveResourcesMixed", "firing")

		c.layout.file = strings.Replace(c.layout.file, "otlp: {separate-resources: false}", "", 1)
		for i := 1; i <= 3; i++ {
			c.demand(i, http.MethodPost, "/-/reload", "")
		}
		_, replies = c.replay(follower, requests, time.Now().Add(90*time.Second))
		if strings.Contains(replies, "several") {
			t.Errorf("by default, the replies have %q", replies)
		}
		for query, want := range map[string]string{
			`count(system_cpu_load_average_1m{host_name!=""})`:                       "4",
			`count(process_memory_usage_bytes{process_pid!=""})`:                     "11",
			`count(target_info{host_name="shop-1", job="", process_parent_pid!=""})`: "11",
			`count(last_over_time({process_command!=""}[1m])) or vector(0)`:          "0",
		} {
			c.contains(query, c.get(follower, instant(query, time.Now())).body, `"`+want+`"]`)
		}
	})
}
