package log

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestMetrics(t *testing.T) {
	store, registry := foundAlone(t, 7), prometheus.NewRegistry()
	h, err := Open(Options{ID: 7, Store: store, Send: func(uint64, []byte) {}, Registerer: registry})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Group(1, &marked{store: store}); err != nil {
		t.Fatal(err)
	}
	want := `
# HELP varve_log_committed_index Last entry that this node knows to be on a majority.
# TYPE varve_log_committed_index gauge
varve_log_committed_index{group="1"} 100
# HELP varve_log_leader 1 if this node is the leader of the group.
# TYPE varve_log_leader gauge
varve_log_leader{group="1"} 0
# HELP varve_log_term Term of the group.
# TYPE varve_log_term gauge
varve_log_term{group="1"} 1
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "varve_log_term", "varve_log_leader", "varve_log_committed_index"); err != nil {
		t.Error(err)
	}
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Error(problems, err)
	}
	if err := h.Close(); err != nil {
		t.Error(err)
	}
	if left, err := registry.Gather(); err != nil || len(left) > 0 {
		t.Errorf("after Close: %v, %v", left, err)
	}
}
