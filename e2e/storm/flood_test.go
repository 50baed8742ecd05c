//go:build e2e

package storm

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// killInFlood kills a node in a flood of series that makes the smallest member flush early.
// The flood has a tenant of its own, and each of its series has to arrive.
func killInFlood(s *storm, n *node) {
	if slices.ContainsFunc(slices.Concat(s.nodes, s.far), func(n *node) bool { return n.Binary != program }) {
		killNode(s, n) // Older releases do not bound their memory.
		return
	}
	const requests, each = 240, 500
	door := s.others(n)[0]
	at := time.Now().UnixMilli()
	padding := strings.Repeat("x", 2000)
	for request := range requests {
		if request == requests*3/4 {
			killNode(s, n)
		}
		var lines strings.Builder
		for i := range each {
			fmt.Fprintf(&lines, "flood{path=\"%d-%d-%s\"} 1 %d\n", request, i, padding, at)
		}
		s.await(door.Name+" takes the flood", func() error {
			_, err := door.call(s.t.Context(), http.MethodPost, "/api/v1/import/prometheus", lines.String(), "X-Scope-OrgID", "flood")
			return err
		})
	}
	s.await(n.Name+" has the whole flood", func() error {
		answer, err := n.call(s.t.Context(), http.MethodGet, "/api/v1/query?query=count(flood)&lookback_delta=1ms&time="+seconds(at), "", "X-Scope-OrgID", "flood")
		if err == nil && !strings.Contains(answer.body, fmt.Sprintf(`"%d"`, requests*each)) {
			return wrongf("the flood has %d series, and the count is %s", requests*each, answer.body)
		}
		return err
	})
}
