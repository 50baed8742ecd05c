package placement

import "testing"

func TestAReplacementDoesNotChangeTheSizeOfAShard(t *testing.T) {
	nodes := []Node{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}
	for listed := 3; listed <= 4; listed++ {
		s := Shard{ID: "1", State: Active, Nodes: nodes[:listed]}
		s.Succession = &Succession{ID: "1", Now: &Replacement{Node: "b", By: nodes[3], Out: []string{"b"}}}
		if s.Size() != 3 {
			t.Errorf("with %d listed nodes the size is %d", listed, s.Size())
		}
	}
}
