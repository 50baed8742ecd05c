package members

import (
	"fmt"
	"strings"
	"testing"
)

// TestAdviceKeepsTheMajority names a member by its name; capitals vote. A question mark says that it is down.
func TestAdviceKeepsTheMajority(t *testing.T) {
	for _, c := range []struct{ members, needed, caution, double string }{
		{"A B C", "", "", ""},
		{"A b", "a", "", ""},
		{"A B", "ab", "", ""},
		{"A B C?", "ab", "voters up: 2 of 3, and a majority needs 2. Do not stop or empty a or b.", ""},
		{"A B C? c", "ab", "Do not stop or empty a or b.", ""},
		{"A B? C?", "a", "an empty folder brings no majority back", ""},
		{"A B C D E?", "", "", ""},
		{"A b C C?", "ac", "Do not stop or empty a or c.", "Do not stop or empty a running c"},
		{"A C C", "", "", "an unused cluster.name"},
	} {
		var s Status
		for i, text := range strings.Fields(c.members) {
			n := NodeStatus{Name: strings.ToLower(text[:1]), RaftID: fmt.Sprint(i), State: "up", Role: RoleLearner}
			if n.Name != text[:1] {
				n.Role = RoleVoter
			}
			if len(text) > 1 {
				n.State = "down"
			}
			s.Nodes = append(s.Nodes, n)
		}
		needed, double := "", ""
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			if s.Needed(name) {
				needed += name
			}
		}
		for _, p := range Doubles(s.Nodes) {
			double += p.Text
		}
		says := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if needed != c.needed || !says(s.Caution(), c.caution) || !says(double, c.double) {
			t.Errorf("%s: needed %q, caution %q, double %q", c.members, needed, s.Caution(), double)
		}
	}
}

func TestAVoterThatTakesNoPartDoesNotCount(t *testing.T) {
	for p, want := range map[Problem]bool{
		{"c", ProblemDiverged, "x"}: true, {"c", ProblemUnready, "this node's disk has stalled for 4s"}: true, {"c", ProblemUnready, "starting"}: false,
	} {
		s := Status{Problems: []Problem{p}}
		for _, name := range []string{"a", "b", "c"} {
			s.Nodes = append(s.Nodes, NodeStatus{Name: name, State: "up", Role: RoleVoter})
		}
		if strings.Contains(s.Caution(), "Do not stop or empty a or b.") != want || s.Needed("a") != want {
			t.Errorf("%v: caution %q, needed: %v", p, s.Caution(), s.Needed("a"))
		}
	}
}

func TestNodeThatTakesNoWritesIsNotPlainlyUp(t *testing.T) {
	s := Status{Problems: []Problem{{"a", ProblemUnreachable, "x"}, {"b", ProblemUnready, "x"}}}
	for want, n := range map[string]NodeStatus{
		"up":          {Name: "a", State: "up"},
		"unready":     {Name: "b", State: "up"},
		"unreachable": {Name: "b", State: "up", Unreachable: true},
		"down":        {Name: "b", State: "down"},
	} {
		if got := s.Condition(&n); got != want {
			t.Errorf("%+v is %s, want %s", n, got, want)
		}
	}
}
