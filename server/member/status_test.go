package member

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
)

// TestMembersHaveTimeToApply expects what was committed a moment ago not to be due yet.
func TestMembersHaveTimeToApply(t *testing.T) {
	var r running
	for second, want := range []uint64{0, 0, 10, 20, 30} {
		r.note(map[uint16]uint64{1: uint64(second+1) * 10})
		if got := r.due(1); got != want {
			t.Errorf("after %d s %d entries are due, want %d", second, got, want)
		}
	}
}

func TestOthersCanUseAddresses(t *testing.T) {
	for _, c := range []struct{ listener, address, want string }{
		{"127.0.0.1:7480", "n1:7481", "127.0.0.1:7480"},
		{"[::]:7480", "n1:7481", "n1:7480"},
		{":7480", "[fd00::1]:7481", "[fd00::1]:7480"},
		{"0.0.0.0:7480", "nowhere", "0.0.0.0:7480"},
	} {
		if got := reachable(c.listener, c.address); got != c.want {
			t.Errorf("%s of %s is %s, want %s", c.listener, c.address, got, c.want)
		}
	}
}

// An earlier version sends no heartbeats while UDP is blocked.
func TestMemberThatALogHearsIsUp(t *testing.T) {
	now := time.Unix(1000, 0)
	w := wholeCluster{self: 1, now: now, nodes: map[uint64]*NodeStatus{}, logOnly: map[uint64]bool{}}
	s := log.Status{Leader: 2}
	for id, silence := range map[uint64]time.Duration{2: time.Second, 3: time.Minute} {
		name := fmt.Sprint("n", id)
		old := cluster.Figures{Applied: map[uint16]uint64{1: 5}}
		w.heard = append(w.heard, cluster.Member{Node: cluster.Node{Name: name, RaftID: id}, State: cluster.Down, Figures: old, SendsTo: "192.0.2.1:7481"})
		s.Members = append(s.Members, log.MemberStatus{Member: log.Member{ID: id, Name: name}, Heard: now.Add(-silence)})
	}
	w.add(1, s, 600)
	if leader, other := w.nodes[2], w.nodes[3]; leader.State != "up" || len(leader.Lag) != 0 || other.State != "down" {
		t.Errorf("%+v, %+v", leader, other)
	}
	if found := w.blocked("n1"); len(found) != 1 || !strings.HasPrefix(found[0].Text, "UDP from n2 to 192.0.2.1:7481 does not") {
		t.Errorf("%+v", found)
	}
}

func TestVotesAreKnownForEachLog(t *testing.T) {
	w := wholeCluster{now: time.Now(), nodes: map[uint64]*NodeStatus{}}
	member := func(id uint64, role log.Role) log.MemberStatus {
		return log.MemberStatus{Member: log.Member{ID: id, Role: role}}
	}
	w.add(1, log.Status{Members: []log.MemberStatus{member(1, log.Voter), member(3, log.Voter)}}, 0)
	w.add(2, log.Status{Members: []log.MemberStatus{member(1, log.Voter), member(2, log.Voter), member(3, log.Learner)}}, 0)
	for id, want := range map[uint64]string{1: "", 2: "keyspaces", 3: "samples"} {
		if got := w.nodes[id].VotesOnly; got != want {
			t.Errorf("member %d votes only in %q, want %q", id, got, want)
		}
	}
}

func TestRestartedMemberKeepsItsHostName(t *testing.T) {
	w := wholeCluster{heard: []cluster.Member{{Node: cluster.Node{RaftID: 1, Address: "172.18.0.3:7481", HTTP: "[::]:7480"}}}}
	if got := w.meet(log.MemberStatus{Member: log.Member{ID: 1, Address: "n1:7481"}}).HTTP; got != "n1:7480" {
		t.Errorf("its address is %s", got)
	}
}
