package members

import "testing"

// A former life of c has got its vote in one log, and was too late for the other.
func TestStatusOfANodeThatCopiesAgain(t *testing.T) {
	progress := &CopyStatus{From: "b:7481", Done: 1 << 30, Total: 4 << 30, SecondsLeft: 200}
	s := Status{Groups: []GroupStatus{{Name: "samples"}, {Name: "keyspaces"}}, Nodes: []NodeStatus{
		{Name: "a", State: "up", Role: RoleVoter},
		{Name: "b", State: "up", Role: RoleVoter},
		{Name: "c", State: "down", Role: RoleVoter, VotesOnly: "keyspaces"},
		{Name: "c", State: "down", Role: RoleVoter, VotesOnly: "samples"},
		{Name: "c", State: "unknown", Role: RoleLearner, Copying: true, Copy: progress},
	}}
	const caution = "voters up: 2 of 3, and a majority needs 2. Do not stop or empty a or b."
	if got := s.Caution(); got != caution || !s.Needed("a") || Doubles(s.Nodes) != nil {
		t.Errorf("caution %q, a is needed: %v, doubles: %v", got, s.Needed("a"), Doubles(s.Nodes))
	}
	rows := s.Rows()
	if len(rows) != 3 || rows[2].Activity() != "copying" || rows[2].Lacks() != "1.0 GiB of 4.0 GiB, about 3 min left" {
		t.Errorf("rows %+v, and the last lacks %q", rows, rows[len(rows)-1].Lacks())
	}
	s.Nodes[3].State = "up" // One log is whole, and the other still needs a and b.
	if got := s.Caution(); got != caution || !s.Needed("a") {
		t.Errorf("caution %q, a is needed: %v", got, s.Needed("a"))
	}
}
