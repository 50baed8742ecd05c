package join

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/kv"
)

// A folder belongs to one member, which may take any unused name. Under the name of another member it would leave a vote
// that nobody casts. Three checks prevent that:
//
//  1. Enter compares a new name with all that the folder and the running nodes know, before the store is opened for writing.
//  2. A leader gives no member a name that another one has.
//  3. A member that learns of its namesake only from the logs ends.
//
// The identity file gets the new name after the logs.

const problemName = "name"

// ErrOthersName means that a member's folder was started under the name of another member.
var ErrOthersName = errors.New("a folder belongs to one member")

// errOthersStore means that the store in a member's folder was written by another member.
var errOthersStore = errors.New("the store is another member's")

func (n *Node) othersName(owner, whose string) error {
	return fmt.Errorf("%w: %s is the folder of %q, and %q is the name of %s. Start this folder with --cluster.name=%s, "+
		"on any machine. To replace a lost %[4]q, start that node with an empty folder while the others have a leader",
		ErrOthersName, n.o.Folder, owner, n.o.Name, whose, terminal.ShellWord(owner))
}

// checkName refuses a new name that is another node's. It changes nothing.
func (n *Node) checkName(ctx context.Context) error {
	i := n.known()
	if i.Name == "" || i.Name == n.o.Name || i.Leaving || i.Stage == stageEnded {
		return nil
	}
	taken := false
	for _, m := range n.storedMembers() {
		switch {
		case m.ID == i.ID && m.Name == n.o.Name:
			return nil
		case m.ID == i.ID:
			i.Name = m.Name
		case m.Name == n.o.Name:
			taken = true
		}
	}
	answers := slices.Concat(n.askEach(ctx, n.o.Nodes, 0), n.askListed(ctx))
	for _, a := range answers {
		h := &a.hello
		if a.err != nil || h.Life == n.life || h.Cluster != "" && h.Cluster != i.Cluster {
			continue
		}
		if h.Name == n.o.Name {
			return n.othersName(i.Name, "the node at "+a.named)
		}
		if h.Open { // It knows more than a store that was stopped. Without the old name, the new one may be this member's.
			_, hasNew := h.Members[n.o.Name]
			_, hasOld := h.Members[i.Name]
			taken = hasNew && (hasOld || i.ID == 0)
		}
	}
	if taken {
		return n.othersName(i.Name, "another member")
	}
	if whose := n.listedElsewhere(n.newestMap(ctx, answers), n.o.Name); whose != "" {
		return n.othersName(i.Name, whose)
	}
	return nil
}

// storedMembers returns none if the store cannot be read. Opening it tells why.
func (n *Node) storedMembers() (members []log.Member) {
	if n.o.Read == nil || !n.stored() {
		return nil
	}
	_ = n.o.Read(n.StoreFolder(), func(store kv.Reader) (err error) {
		members, err = log.Members(store, GroupSamples)
		return err
	})
	return members
}

// newestMap returns the newest map among the nodes that have answered. The node does not learn it.
func (n *Node) newestMap(ctx context.Context, answers []answer) *placement.Map {
	newest := n.Map()
	for _, a := range answers {
		m := new(placement.Map)
		if a.err == nil && a.hello.Revision > newest.Revision && n.askLarge(ctx, a.named, pathMap, m) == nil && m.Check() == nil {
			newest = m
		}
	}
	return newest
}

// listedElsewhere says whose name it is, if the map has it for a node outside this shard's logs.
func (n *Node) listedElsewhere(m *placement.Map, name string) string {
	switch s := m.ShardOf(name); {
	case s != nil && s.Number != n.Shard():
		return fmt.Sprint("a member of shard ", s.Number)
	case s != nil && s.Replacement().Enters(name):
		return "a node that replaces a member"
	case m.Replaced(name) != nil:
		return "a node that was replaced"
	}
	return ""
}

// namesake says who else has the name that a member wants in place of its own, or nothing.
func (n *Node) namesake(members []log.MemberStatus, who log.Member) string {
	if !slices.ContainsFunc(members, func(m log.MemberStatus) bool { return m.ID == who.ID && m.Name != who.Name }) {
		return ""
	}
	if slices.ContainsFunc(members, func(m log.MemberStatus) bool { return m.Name == who.Name }) {
		return "another member"
	}
	return n.listedElsewhere(n.Map(), who.Name)
}

// name records a new name once the logs have it, and ends a member whose new name is another one's. An earlier release
// recorded any name at once. Such a member goes on, because the majority may need it, and the status says what to do.
func (w *watcher) name() error {
	n, i := w.node, w.node.known()
	problem := ""
	logged := true
	for _, g := range w.parts.Groups {
		s := g.Status()
		at := slices.IndexFunc(s.Members, func(m log.MemberStatus) bool { return m.ID == s.ID })
		if at < 0 || s.Members[at].Name == n.o.Name {
			continue
		}
		logged = false
		owner, whose := s.Members[at].Name, n.namesake(s.Members, n.self(s.ID))
		switch {
		case whose == "":
		case i.Name == n.o.Name:
			problem = fmt.Sprintf("it runs on the folder of %s, and %s is the name of %s. Keep the folder. While all other nodes "+
				"are up, restart this one with --cluster.name=%s", owner, n.o.Name, whose, terminal.ShellWord(owner))
		case g.Current().After(w.began): // else the namesake may have another name by now
			return n.othersName(owner, whose)
		}
	}
	if problem != w.misnamed {
		w.misnamed = problem
		n.o.Problem(problemName, problem)
	}
	if !logged || i.Name == n.o.Name {
		return nil
	}
	i.Name = n.o.Name
	return n.become(i)
}

// othersStore returns errOthersStore if the store's logs know its writer as another member.
func (n *Node) othersStore(store kv.Reader, writer uint64) error {
	members, _ := log.Members(store, GroupSamples) // A store without them is of no use to any member.
	for _, m := range members {
		if own := n.known(); m.ID == writer && m.ID != own.ID && m.Name != own.Name {
			return fmt.Errorf("%w: it is of %q, and %s beside it is of %q. Put each store back into its member's folder",
				errOthersStore, m.Name, identityFile, own.Name)
		}
	}
	return nil
}
