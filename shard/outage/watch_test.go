package outage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/memkv"
)

// scene is one node among shards, of which the first has no slots. The test plays the leaders.
type scene struct {
	*Watch
	lead.Group
	views *lead.Source

	playMu  sync.Mutex
	leaders map[placement.Number]cluster.Hints
	alerts  []string
}

func (s *scene) View() lead.View { return s.views.View() }

func play(t *testing.T, own placement.Number, shards int, test func(*testing.T, *scene)) {
	bubble.Test(t, func(t *testing.T) {
		d, err := directory.Open(memkv.New(memkv.Options{}), directory.Options{Shard: own})
		if err != nil {
			t.Fatal(err)
		}
		m := &placement.Map{Revision: 1}
		for i := range shards {
			m.Shards = append(m.Shards, placement.Shard{Number: placement.Number(i + 1), State: placement.Active, Slots: placement.Range(max(i-1, 0), i)})
		}
		d.Hear(m)
		s := &scene{views: lead.NewSource(nil), leaders: map[placement.Number]cluster.Hints{}}
		s.Watch = New(Options{Directory: d, Group: s, Heard: s.heard, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		go func() {
			_ = s.Run(t.Context(), Duties{Alone: func(time.Time) {}, Back: func(time.Time, []placement.Number) {}, Alert: s.page})
		}()
		test(t, s)
	})
}

func (s *scene) heard() (all []cluster.Member) {
	s.playMu.Lock()
	defer s.playMu.Unlock()
	for n, hints := range s.leaders {
		hints.Leads = true
		if n == s.o.Directory.Shard() && s.View().Here {
			hints.MissesFirst = s.MissesFirst()
		}
		node := cluster.Node{Place: cluster.Place{Shard: uint16(n)}}
		all = append(all, cluster.Member{Node: node, Figures: cluster.Figures{Hints: hints}, Heard: time.Now()})
	}
	return all
}

func (s *scene) page(a Alert) {
	s.playMu.Lock()
	defer s.playMu.Unlock()
	s.alerts = slices.Compact(append(s.alerts, fmt.Sprint(a.Labels.Get("shard"), " resolved=", a.Resolved())))
}

// pass changes the scene, and lets time pass.
func (s *scene) pass(d time.Duration, change func()) {
	s.playMu.Lock()
	change()
	s.playMu.Unlock()
	time.Sleep(d)
	synctest.Wait()
}

func (s *scene) elect() { s.views.Set(lead.View{Here: true, Term: 1}) }

func (s *scene) callFirst(result error) {
	send := func(context.Context, placement.Number, call.Request) ([]byte, error) { return nil, result }
	_, _ = s.Through(send)(context.Background(), placement.First, call.Request{})
}

func TestAgreement(t *testing.T) {
	for name, c := range map[string]struct {
		shards, others int // the further shards that miss the first one, beside shard 2
		result         error
		finding        string
	}{
		"the second of two":         {2, 0, lead.ErrNoLeader, "shard-1-away"},
		"three of four":             {5, 2, lead.ErrNoLeader, "shard-1-away"},
		"two of four":               {5, 1, lead.ErrNoLeader, "Too few shards agree"},
		"all but this shard":        {5, 3, nil, "[]"},
		"an error that it has sent": {2, 0, errors.New("the disk is full"), "[]"},
	} {
		play(t, 2, c.shards, func(t *testing.T, s *scene) {
			s.pass(missAfter-time.Second, func() {
				s.elect()
				s.callFirst(c.result)
				for n := 2; n <= c.shards; n++ {
					s.leaders[placement.Number(n)] = cluster.Hints{MissesFirst: n <= 2+c.others}
				}
			})
			early := s.o.Directory.FirstAway()
			s.pass(2*time.Second, func() {})
			_, acts := s.Role()
			said := fmt.Sprint(s.Findings(true, true))
			if away := s.o.Directory.FirstAway(); early || away != (c.finding == "shard-1-away") || acts != away || !strings.Contains(said, c.finding) {
				t.Errorf("%s: away early %t and then %t, deputy %t, findings %s", name, early, away, acts, said)
			}
		})
	}
}

func TestANewLeaderGoesOnAsTheDeputy(t *testing.T) {
	play(t, 2, 2, func(t *testing.T, s *scene) {
		s.pass(alertAfter, func() { s.leaders[2] = cluster.Hints{MissesFirst: true} })
		s.pass(3*time.Second, func() { clear(s.leaders) })
		s.pass(time.Second, func() {
			s.elect()
			s.leaders[2] = cluster.Hints{}
		})
		if _, acts := s.Role(); !acts {
			t.Error("the election has ended the absence")
		}
		s.pass(time.Second, func() { s.callFirst(nil) })
		if _, acts := s.Role(); acts || fmt.Sprint(s.alerts) != "[1 resolved=false 1 resolved=true]" {
			t.Errorf("after an answer: deputy %t, alerts %v", acts, s.alerts)
		}
	})
}

func TestShardsThatDoNotCallAreLeftOut(t *testing.T) {
	play(t, placement.First, 3, func(t *testing.T, s *scene) {
		want := func(shards ...placement.Number) {
			t.Helper()
			if got, _ := s.Working(); !slices.Equal(got, shards) {
				t.Errorf("the shards %v work, want %v", got, shards)
			}
		}
		s.pass(leaveOutAfter-time.Second, func() { s.leaders[2] = cluster.Hints{Deputy: true} })
		want(2, 3)
		s.pass(2*time.Second, s.elect) // The time as a follower counts.
		want(2)
		waited := s.MayNotify()
		s.pass(leaveOutAfter, func() {})
		want(1)
		if waited == nil || s.MayNotify() != nil {
			t.Errorf("the wait for the deputy: %v, and then %v", waited, s.MayNotify())
		}
		if s.Called(3) != nil || s.Called(4) == nil {
			t.Error("only the shards of the map get an answer")
		}
		s.pass(time.Second, func() {})
		want(3)
		if fmt.Sprint(s.alerts) != "[3 resolved=false]" {
			t.Errorf("while the rule may still fire, the alerts are %v", s.alerts)
		}
		s.pass(ruleLag, func() { s.leaders[3] = cluster.Hints{} })
		if fmt.Sprint(s.alerts) != "[3 resolved=false 3 resolved=true]" {
			t.Errorf("the alerts are %v", s.alerts)
		}
	})
}

func TestAFirstShardThatStartsBelievesWhoIsDead(t *testing.T) {
	play(t, placement.First, 4, func(t *testing.T, s *scene) {
		s.pass(time.Second, func() { s.leaders[4] = cluster.Hints{} })
		err := s.Called(2, 3, 4)
		for range 2 {
			if got, _ := s.Working(); err != nil || fmt.Sprint(got) != "[2 4]" {
				t.Errorf("the shards %v work: %v", got, err)
			}
			s.pass(2*time.Second, s.elect)
		}
	})
}

func TestTheAlertHasTheTextsOfItsRule(t *testing.T) {
	text, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	a := newAlert(subject{shard: 2}, time.Time{}, time.Time{})
	AddRunbook(a, "{{ $externalURL }}")
	_, rule, _ := strings.Cut(string(text), "- alert: "+a.Name())
	rule, _, _ = strings.Cut(strings.ReplaceAll(rule, "'", ""), "- alert: ")
	for _, name := range []string{"summary", "action", "runbook_url"} {
		if line := name + ": " + a.Annotations.Get(name) + "\n"; !strings.Contains(rule, line) {
			t.Errorf("the rule lacks %s", line)
		}
	}
}
