package member

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/members"
)

// Kinds of problems that other parts publish.
const (
	ProblemUnready      = members.ProblemUnready
	ProblemUDP          = members.ProblemUDP
	ProblemSettings     = members.ProblemSettings
	ProblemForward      = members.ProblemForward
	ProblemReplicaLabel = members.ProblemReplicaLabel
)

// Bounds of what a node publishes.
const (
	problemsMax         = 12
	problemTextBytesMax = 400
)

// board has this node's notes for the others. Each change makes new Notes.
type board struct {
	mu    sync.Mutex
	notes *cluster.Notes
}

func (b *board) get() *cluster.Notes {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.notes == nil {
		b.notes = &cluster.Notes{}
	}
	return b.notes
}

// change lets edit replace the maps of a copy of the notes.
func (b *board) change(edit func(*cluster.Notes)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var before cluster.Notes
	if b.notes != nil {
		before = *b.notes
	}
	next := before
	edit(&next)
	if !maps.Equal(next.Problems, before.Problems) || !maps.Equal(next.Settings, before.Settings) ||
		!slices.Equal(next.Aside, before.Aside) {
		b.notes = &next
	}
}

// SetProblem publishes a problem of this node, which replaces an earlier one of its kind. An
// empty text withdraws it. Kind is a constant word, as it becomes a metric's label. Text is cut
// at problemTextBytesMax. SetProblem does not block, and may be called at any time.
func (m *Member) SetProblem(kind, text string) {
	if len(text) > problemTextBytesMax {
		text = text[:problemTextBytesMax-len("...")] + "..."
	}
	text = strings.ToValidUTF8(text, "")
	m.board.change(func(n *cluster.Notes) {
		problems := map[string]string{}
		maps.Copy(problems, n.Problems)
		problems[kind] = text
		if text == "" {
			delete(problems, kind)
		}
		if len(problems) > problemsMax {
			m.options.Log.Error("too many kinds of problems to publish", "kind", kind, "problem", text, "limit", problemsMax)
			return
		}
		n.Problems = problems
	})
}

// Problems returns what this node has published.
func (m *Member) Problems() []Problem { return m.problems(nil, nil) }

// problems lists what this node and the others have published, by node and kind. Those of a
// node that is down are the last that it sent.
func (m *Member) problems(others []cluster.Member, found []Problem) []Problem {
	list := append([]Problem{}, found...)
	add := func(node string, n *cluster.Notes) {
		for kind, text := range n.Problems {
			list = append(list, Problem{Node: node, Kind: kind, Text: text})
		}
	}
	add(m.name, m.board.get())
	for _, other := range others {
		if other.Name != m.name && other.Notes != nil {
			add(other.Name, other.Notes)
		}
	}
	slices.SortFunc(list, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Text, b.Text))
	})
	return list
}
