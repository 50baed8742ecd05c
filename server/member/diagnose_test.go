package member

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
)

func TestWhichEndIsCutOff(t *testing.T) {
	linked := memberLook{beats: true}
	leader := memberLook{beats: true, leads: true}
	lost := memberLook{beats: true, failure: io.EOF}
	lostLeader := memberLook{beats: true, leads: true, failure: io.EOF}
	lostHere := memberLook{beats: true, failure: io.EOF, Fitness: log.Fitness{LeaderHears: true}}
	for name, c := range map[string]struct {
		second, third memberLook // as member 1 sees them
		leader        uint64
		want          []uint64
		problem       bool
	}{
		"a follower of this node": {linked, lost, 1, []uint64{3}, true},
		"another follower":        {leader, lost, 2, []uint64{3}, true},
		"only between followers":  {leader, lostHere, 2, nil, true},
		"this node":               {lostLeader, lost, 0, []uint64{1}, true},
		"all paths":               {lost, lost, 0, []uint64{2, 3}, true},
		"a dead node":             {leader, memberLook{failure: io.EOF}, 2, nil, false},
	} {
		c.second.ID = 2
		c.third.ID = 3
		all := []memberLook{c.second, c.third}
		var seen symptoms
		for look := range unlinkedLooks {
			if d := seen.judge(all, 1, c.leader); d.unlinked != "" || d.unreachable != nil {
				t.Errorf("%s, after %d looks: %+v", name, look, d)
			}
			seen.count(all, 0)
		}
		if d := seen.judge(all, 1, c.leader); !slices.Equal(d.unreachable, c.want) || (d.unlinked != "") != c.problem {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestDiskIsSlowOnlyIfItLastsUnderWrites(t *testing.T) {
	var seen symptoms
	look := func(sync time.Duration, committed uint64) []Problem {
		all := []memberLook{{Member: log.Member{ID: 2, Name: "n2"}, Fitness: log.Fitness{SlowSync: sync}}}
		seen.count(all, committed)
		return seen.judge(all, 1, 1).slowDisks
	}
	for i := range uint64(60) {
		if found := look(time.Second, min(i, slowLooks-1)); found != nil {
			t.Fatalf("after a short delay: %v", found)
		}
	}
	found := look(400*time.Millisecond, slowLooks)
	if len(found) != 1 || found[0].Node != "n2" || !strings.Contains(found[0].Text, "400ms") || !found[0].Advisory() {
		t.Errorf("the problems are %v", found)
	}
	if found := look(0, slowLooks); found != nil {
		t.Errorf("after a fast sync: %v", found)
	}
}
