package join

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
)

// TestPlan names a member by its id and name; capitals vote, the first one leads. A
// question mark behind it says that it is silent, a minus that it lacks entries.
func TestPlan(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct{ name, members, want string }{
		{"one", "1A", ""},
		{"of two the second stays", "1A 2b", ""},
		{"three at once", "1A 2b 3c", "+2b +3c"},
		{"not before both are complete", "1A 2b 3c-", ""},
		{"nor while one is away", "1A 2b 3c?", ""},
		{"a fourth stays", "1A 2B 3C 4d", ""},
		{"five", "1A 2B 3C 4e 5d", "+5d +4e"},
		{"no more than five", "1A 2B 3C 4D 5E 6f 7g", ""},
		{"like A B c D: the swap", "1A 2B 3C 4d", "=3C +4d"},
		{"like A B c D: it is done", "1A 2B 3c 4D", ""},
		{"like A B c D: not while one is away", "1A 2B? 3C 4d", ""},
		{"like A B c D: not with other members", "1A 2B 3C 5e", ""},
		{"a successor", "1A 2B? 3C 4b", "-2B +4b"},
		{"no successor yet", "1A 2B? 3C 4b-", ""},
		{"a successor and two more", "1A 2B? 3C 4b 5d 6e", "-2B +4b +5d +6e"},
		{"a former life", "1A 2B 3C 4b?", "-4b"},
		{"two voters and one more", "1A 2B 3c", "+3c"},
		{"while members change", "1A 2B? 3C 4D", ""},
		{"without b: the next follows", "1A 2B 3C 4d", "-2B +4d"},
		{"without b: nobody follows", "1A 2B? 3C", "-2B =3C"},
		{"without b: two voters are kept", "1A 2B? 3C", "-2B"},
		{"two voters stay", "1A 3C", ""},
		{"without b: of five", "1A 2B 3C 4D? 5E", "-2B =4D"},
		{"without b: a learner", "1A 2b", "-2b"},
		{"without b: it is none", "1A 3c", ""},
		{"d for b: the swap", "1A 2B? 3C 4d", "-2B +4d"},
		{"d for b: while b runs", "1A 2B 3C 4d", "-2B +4d"},
		{"d for b: no vote without the log", "1A 2B? 3C 4d-", ""},
		{"d for b: no vote while it is away", "1A 2B 3C 4d?", ""},
		{"d for b: not admitted", "1A 2B? 3C", ""},
		{"d for b: it makes no fifth voter", "1A 2B 3C 4d 5e", "-2B +4d"},
		{"d for b: of a learner", "1A 2b? 4d", "-2b"},
		{"d for b: both lives of b go", "1A 2B? 3C 4d 5b-", "-2B -5b +4d"},
		{"d for b: another node returns meanwhile", "1A 2B 3C? 4d- 5c", "-3C +5c"},
		{"d for b: b was removed", "1A 3c 4d", "+3c +4d"},
		{"d for b: it is taken back", "1A 2b? 3C 4D", "-2b"},
		{"d for b: a leader hands over first", "1B 2A 3C 4d", ""},
		{"d for b: an only voter needs an heir", "1B 4d", "+4d"},
		{"d for b: but a complete one", "1B 4d-", ""},
		{"d for b: the heir removes it", "1D 2B", "-2B"},
	} {
		s := log.Status{ID: 1, Leader: 1, Last: 1000, Committed: 1000}
		names := map[uint64]string{}
		for _, text := range strings.Fields(c.members) {
			m := log.MemberStatus{Match: 1000, Heard: now}
			m.ID, m.Name, m.Role = uint64(text[0]-'0'), strings.ToLower(text[1:2]), log.Learner
			if m.Name != text[1:2] {
				m.Role = log.Voter
			}
			switch text[2:] {
			case "?":
				m.Heard = now.Add(-time.Minute)
			case "-":
				m.Match = 10
			}
			if m.ID == s.ID {
				m.Match, m.Heard = 0, time.Time{}
			}
			names[m.ID], s.Members = text[:2], append(s.Members, m)
		}
		var r *placement.Replacement
		if strings.HasPrefix(c.name, "d for b") {
			r = &placement.Replacement{By: placement.Node{Name: "d"}, Out: []string{"b"}}
		}
		changes := planReplacing(&s, r, now)
		if strings.HasPrefix(c.name, "like") {
			model := log.Status{ID: 1, Leader: 1}
			for i, role := range []log.Role{log.Voter, log.Voter, log.Learner, log.Voter} {
				model.Members = append(model.Members, log.MemberStatus{Member: log.Member{ID: uint64(i + 1), Role: role}})
			}
			changes = planAlike(&s, &model, now)
		}
		if strings.HasPrefix(c.name, "without b") {
			var err error
			if changes, err = planWithout(s, removal{Name: "b", KeepVoters: strings.HasSuffix(c.name, "kept")}, now); err != nil {
				t.Error(err)
			}
		}
		var got []string
		for _, m := range changes {
			got = append(got, map[log.Role]string{log.Voter: "+", log.Learner: "=", log.Gone: "-"}[m.Role]+names[m.ID])
		}
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: %s: %v instead of %s", c.name, c.members, got, c.want)
		}
	}
}

func TestBothLogsTakeTheVoteOfTheSameNode(t *testing.T) {
	now := time.Now()
	for _, order := range []time.Duration{time.Millisecond, -time.Millisecond} {
		s := log.Status{ID: 1}
		for i, name := range strings.Fields("a b c d e") {
			heard := now.Add(time.Duration(i)*order - time.Second)
			s.Members = append(s.Members, log.MemberStatus{Member: log.Member{ID: uint64(i + 1), Name: name}, Heard: heard})
		}
		if changes, err := planWithout(s, removal{Name: "e"}, now); err != nil || len(changes) != 2 || changes[1].Name != "d" {
			t.Errorf("the changes are %+v (%v)", changes, err)
		}
	}
}

func TestRemoveLastVoter(t *testing.T) {
	s := log.Status{ID: 1, Members: []log.MemberStatus{{Member: log.Member{ID: 1, Name: "a"}}, {Member: log.Member{ID: 2, Name: "b", Role: log.Learner}}}}
	if _, err := planWithout(s, removal{Name: "a"}, time.Now()); !errors.Is(err, errLast) {
		t.Error(err)
	}
}

func TestDecide(t *testing.T) {
	for _, c := range []struct{ name, nodes, want string }{
		// A node is its name and d (data), x or y (member of that cluster), X (has an old
		// store of cluster x), ? (does not answer), ! (stands for several). The first decides.
		{"the smallest name", "a b c", "found"},
		{"not the smallest", "b a c", `wait node "a"`},
		{"data comes before the name", "b a cd", `wait node "c"`},
		{"the one with data", "bd a c", "found"},
		{"one is silent", "a b? c", "wait responses from b"},
		{"with data, and one is silent", "ad b? c", "wait responses from b"},
		{"a cluster is there", "a b? cx", "join c"},
		{"another one's data", "b ad cd", `refuse "a" at a and "c" at c`},
		{"data here and there", "ad b cd", `refuse "a" at a and "c" at c`},
		{"data here, a cluster there", "ad bx c", `refuse "a" at a has data`},
		{"two clusters", "a bx cy", `refuse "b" at b belongs to cluster x`},
		{"an old store of the cluster", "aX bx c", "join b"},
		{"an old store, and all others are empty", "aX b c", "wait a member of cluster x"},
		{"a neighbour has an old store", "a b cX", "wait a member of cluster x"},
		{"an old store of another cluster", "aX by c", "refuse"},
		{"two of a name", "a b b", `refuse b and b have the same name`},
		{"several behind a name", "a b! c", "refuse"},
		{"none", "", "refuse no node is named"},
	} {
		var self hello
		var answers []answer
		for i, text := range strings.Fields(c.nodes) {
			a := answer{named: text[:1], hello: hello{Life: fmt.Sprint(i), Name: text[:1]}}
			switch text[1:] {
			case "d":
				a.hello.Data = true
			case "x", "y":
				a.hello.Cluster, a.hello.Member = text[1:], true
			case "X":
				a.hello.Cluster = "x"
			case "?":
				a.hello, a.err = hello{}, fmt.Errorf("no route")
			case "!":
				a.hello, a.err = hello{}, errSeveral
			}
			if answers = append(answers, a); i == 0 {
				self = a.hello
			}
		}
		d := decide(self, answers)
		got := "wait " + d.wait
		switch {
		case d.refuse != nil:
			got = "refuse " + d.refuse.Error()
		case d.found:
			got = "found"
		case d.join != nil:
			got = "join " + d.join[0].named
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s: %q instead of %q", c.name, c.nodes, got, c.want)
		}
	}
	outside := decide(hello{Life: "z", Name: "0"}, []answer{{named: "a", hello: hello{Life: "a", Name: "a"}}})
	if !strings.Contains(outside.wait, `node "a"`) {
		t.Errorf("a node that is not named: %+v", outside)
	}
}
