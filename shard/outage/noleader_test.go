package outage

import (
	"context"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
)

// voter runs a NoLeader on virtual time, and collects its alerts.
type voter struct {
	lacks atomic.Bool

	mu    sync.Mutex
	sent  []Alert
	began int
}

func withVoter(t *testing.T, test func(v *voter)) {
	bubble.Test(t, func(*testing.T) {
		v := new(voter)
		alarm := NoLeader{
			Lacks: v.lacks.Load, Node: "n1", Now: time.Now, ExternalURL: func() string { return "http://n1" },
			Begin: func() { v.mu.Lock(); defer v.mu.Unlock(); v.began++ },
			Send:  func(a Alert) { v.mu.Lock(); defer v.mu.Unlock(); v.sent = append(v.sent, a) },
		}
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		go alarm.Run(ctx)
		time.Sleep(lookEvery / 2)
		test(v)
	})
}

// after lets time pass with or without a leader, and returns the alerts of that time.
func (v *voter) after(d time.Duration, lacks bool) (sent []Alert) {
	v.lacks.Store(lacks)
	time.Sleep(d)
	synctest.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	sent, v.sent = v.sent, nil
	return sent
}

func TestNoLeaderFiresAfterAnUnbrokenMinuteAndResolves(t *testing.T) {
	withVoter(t, func(v *voter) {
		v.after(startGrace, false)
		for range 3 {
			if len(v.after(time.Minute, true))+len(v.after(time.Second, false)) > 0 {
				t.Error("times of under a minute add up to a page")
			}
		}
		for outage := 1; outage <= 2; outage++ {
			if sent := v.after(61*time.Second, true); len(sent) != 1 || sent[0].Resolved() || v.began != outage {
				t.Errorf("after a minute: %v, and %d beginnings", sent, v.began)
			}
			if sent := v.after(time.Hour, true); len(sent) != 240 || sent[239].Resolved() {
				t.Errorf("%d renewals in an hour", len(sent))
			}
			if sent := v.after(time.Minute, false); len(sent) != 1 || time.Since(sent[0].EndsAt) < 59*time.Second {
				t.Errorf("with a leader: %v", sent)
			}
		}
	})
}

func TestNoLeaderWaitsFiveMinutesAfterTheStart(t *testing.T) {
	withVoter(t, func(v *voter) {
		if sent := v.after(5*time.Minute-time.Second, true); len(sent) > 0 {
			t.Errorf("before five minutes: %v", sent)
		}
		if sent := v.after(time.Second, true); len(sent) != 1 {
			t.Errorf("after five minutes: %v", sent)
		}
	})
}

func TestNoLeaderMatchesItsRuleAndClaimsNoLostMajority(t *testing.T) {
	rules, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(rules), "- alert: VarveNoLeader\n")
	rule, _, _ = strings.Cut(rule, "- alert:")
	a := NoLeader{Node: "n1", ExternalURL: func() string { return "{{ $externalURL }}" }}.alert(time.Time{}, time.Time{})
	if got := a.Labels.String(); got != `{alertname="VarveNoLeader", severity="critical"}` {
		t.Errorf("the labels are %s", got)
	}
	// The expression keeps only the label cluster, which a server's own series lack.
	const expr = "expr: |-\n          max by (cluster) ("
	for _, want := range []string{expr, "labels: {severity: critical}\n", a.Annotations.Get("action"), a.Annotations.Get("runbook_url")} {
		if !strings.Contains(rule, want) {
			t.Errorf("the rule lacks %q:\n%s", want, rule)
		}
	}
	if got := a.Annotations.Get("summary"); !strings.Contains(got, "n1 cannot reach a majority") {
		t.Errorf("the summary is %q", got)
	}
}

func TestAVoterLeavesThePageToANodeThatSends(t *testing.T) {
	type leaders = map[placement.Number]cluster.Hints
	misses := cluster.Hints{MissesFirst: true}
	for name, c := range map[string]struct {
		own     placement.Number
		leaders leaders
		hears   bool
	}{
		"no leader at all":               {3, nil, false},
		"its own leader":                 {3, leaders{3: {}}, true},
		"the leader of shard 1":          {3, leaders{1: {}}, true},
		"the deputy":                     {1, leaders{2: misses, 3: misses}, true},
		"too few shards for a deputy":    {1, leaders{2: misses, 3: {}}, false},
		"a deputy's shard has no leader": {1, leaders{3: misses, 4: misses}, false},
	} {
		play(t, c.own, 4, func(t *testing.T, s *scene) {
			s.pass(time.Second, func() { s.leaders = c.leaders })
			if got := s.HearsSender("n1"); got != c.hears {
				t.Errorf("%s: %t", name, got)
			}
		})
	}
}
