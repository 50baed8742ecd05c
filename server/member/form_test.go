package member

import (
	"fmt"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
)

func TestListings(t *testing.T) {
	a, b := []placement.Node{{Name: "a"}}, []placement.Node{{Name: "b"}}
	for _, c := range []struct {
		what  string
		state placement.State
		id    string
		l     listing
		want  string // empty: no change
	}{
		{"the first one", placement.Forming, "", listing{5, 2, "x", "", a, 0, 0}, "forming x a"},
		{"of other nodes", placement.Forming, "", listing{5, 2, "x", "", b, 0, 0}, ""},
		{"a late one", placement.Forming, "", listing{4, 2, "x", "", a, 0, 0}, ""},
		{"before the map is logged", placement.Forming, "x", listing{5, 2, "x", "", a, 0, 0}, ""},
		{"after the map is logged", placement.Forming, "x", listing{5, 2, "x", "x", a, 0, 0}, "active x a"},
		{"of a second founding", placement.Active, "x", listing{5, 2, "y", "", a, 0, 0}, ""},
		{"after a reset", placement.Active, "x", listing{5, 2, "y", "x", b, 0, 0}, "active y b"},
		{"with other members", placement.Draining, "x", listing{5, 2, "x", "x", b, 0, 0}, "draining x b"},
		{"after the end", placement.Ended, "x", listing{5, 2, "x", "x", b, 0, 0}, ""},
	} {
		m := placement.Initial()
		m.Revision = 5
		m.Shards = append(m.Shards, placement.Shard{Number: 2, State: c.state, ID: c.id, Nodes: a})
		got := ""
		if s := m.Shard(2); c.l.enter(m) == nil {
			got = fmt.Sprint(s.State, " ", s.ID, " ", s.Nodes[0].Name)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.what, got, c.want)
		}
	}
}

func TestARestoreEndsOnlyAfterAllDeletions(t *testing.T) {
	nodes := []placement.Node{{Name: "n2"}}
	m := placement.Initial()
	m.Shards = append(m.Shards, placement.Shard{Number: 2, ID: "new", State: placement.Active, Nodes: nodes, Restore: "backup"})
	for _, c := range []struct {
		loggedID string
		deleted  uint64
		want     string
	}{{"", 3, "backup"}, {"new", 2, "backup"}, {"new", 3, ""}} {
		l := listing{Shard: 2, ID: "new", LoggedID: c.loggedID, Nodes: nodes, Deleted: c.deleted, deletions: 3}
		if err := l.enter(m); m.Shard(2).Restore != c.want {
			t.Errorf("after %+v the shard restores %q (%v), want %q", c, m.Shard(2).Restore, err, c.want)
		}
	}
}
