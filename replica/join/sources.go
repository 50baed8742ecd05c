package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/kv"
)

const (
	// shunFor is how long a member is not asked again after its copy was damaged.
	shunFor = 10 * time.Minute
	// lastResortAfter is how long a node without a usable store waits for a whole one, when
	// all members are damaged. They may be mending themselves.
	lastResortAfter = time.Minute
	// sourceWaitMax is how long a node waits at most for the member of which it has a part.
	sourceWaitMax = 10 * time.Minute
)

// withMembers adds the answers of members that are not among the named nodes.
func (n *Node) withMembers(ctx context.Context, named []answer) []answer {
	lacking := map[string]string{}
	for _, a := range named {
		maps.Copy(lacking, a.hello.Members)
	}
	delete(lacking, n.o.Name)
	for _, a := range named {
		delete(lacking, a.hello.Name)
	}
	return slices.Concat(named, n.askEach(ctx, slices.Sorted(maps.Values(lacking)), 0))
}

// sources returns the members of a cluster that can be copied now, the best first.
func (c *copying) sources(cluster string, answers []answer) []answer {
	members := slices.DeleteFunc(slices.Clone(answers), func(a answer) bool {
		return a.err != nil || !a.hello.Open || a.hello.Cluster != cluster || a.hello.Life == c.node.life
	})
	fetched := cmp.Or(c.ledger.Source, c.node.known().Source) // most of its files are here
	slices.SortStableFunc(members, func(a, b answer) int {
		return cmp.Or(
			cmp.Compare(b2i(a.hello.Name != fetched), b2i(b.hello.Name != fetched)),
			cmp.Compare(b2i(a.hello.Leads), b2i(b.hello.Leads)), // leaders have enough to do
		)
	})
	return members
}

// damaged reports whether a member says that it is damaged, or has sent a damaged copy lately.
func (c *copying) damaged(a answer) bool {
	sent, ok := c.node.shunned[a.hello.Life]
	return a.hello.Damage != "" || ok && c.node.o.Now().Sub(sent) < shunFor
}

// copyWhole brings a verified copy into the joining folder, and returns the name of its source.
func (c *copying) copyWhole(ctx context.Context, cluster string, members []answer) (source string, failed error) {
	for _, m := range members {
		if c.damaged(m) {
			if m.hello.Name == c.ledger.Source {
				c.spent = 0
			}
			failed = errors.Join(failed, fmt.Errorf("the store of %s is damaged: %s", m.hello.Name, cmp.Or(m.hello.Damage, "its last copy was")))
			continue
		}
		if m.hello.Name != c.ledger.Source && c.waitsForSource() {
			return "", cmp.Or(failed, fmt.Errorf("%s has sent a part of it, and is not ready now", c.ledger.Source))
		}
		err := c.copy(ctx, m, copyRequest{Cluster: cluster, Shortens: true})
		if err == nil {
			err = c.verify(ctx, cluster, m)
		}
		if err == nil {
			return m.hello.Name, nil
		}
		if failed = errors.Join(failed, err); ctx.Err() != nil {
			break
		}
	}
	return "", cmp.Or(failed, errors.New("no other member is ready"))
}

// waitsForSource reports whether an interrupted copy is worth waiting for. Each member has other files, so a copy of
// another one begins anew. A running node makes only one round.
func (c *copying) waitsForSource() bool {
	return !c.running && c.node.o.Now().Sub(c.lastTable) < min(c.spent/2, sourceWaitMax)
}

// verifyNew verifies the copy, but for the tables that an earlier attempt has verified.
func (c *copying) verifyNew(ctx context.Context) error {
	n := c.node
	if n.o.Verify == nil {
		return nil
	}
	p := n.Progress()
	for name, f := range c.ledger.Files {
		if _, err := os.Stat(filepath.Join(c.folder, name)); err == nil && isTable(name) && !f.Verified {
			p.Unverified += f.Size
		}
	}
	m := n.newMeter("verifying the copy of the store")
	all := p.Unverified
	var read []heldFile
	err := n.o.Verify(ctx, c.folder, func(table string) bool {
		f := c.ledger.Files[table]
		if !f.Verified {
			m.report(p, all-p.Unverified, p.Unverified)
			p.Unverified -= f.Size
			read = append(read, f)
		}
		return f.Verified
	})
	if err != nil {
		return err
	}
	for _, f := range read {
		f.Verified = true
		c.ledger.Files[f.Path] = f
	}
	c.saveLedger()
	return nil
}

// verify drops a damaged copy, and tells its source.
func (c *copying) verify(ctx context.Context, cluster string, from answer) error {
	n := c.node
	err := c.verifyNew(ctx)
	if err == nil {
		return nil
	}
	if !errors.Is(err, kv.ErrCorrupt) {
		return fmt.Errorf("verify the copy of %s: %w", from.hello.Name, err)
	}
	n.o.Log.Error("the copy of another node's store is damaged, and is dropped", "from", from.hello.Name, "error", err)
	maps.DeleteFunc(n.shunned, func(_ string, sent time.Time) bool { return n.o.Now().Sub(sent) >= shunFor })
	n.shunned[from.hello.Life] = n.o.Now()
	clear(c.ledger.Files) // a file here may have changed since its sum was found
	c.spent = 0
	ctx, cancel := context.WithTimeout(ctx, helloMax)
	defer cancel()
	if untold := n.ask(ctx, from.named, pathSuspect, suspicion{cluster, err.Error()}, nil); untold != nil {
		n.o.Log.Warn("could not notify a node that its store is damaged: run varve check there", "node", from.hello.Name, "error", untold)
	}
	// The damage is not this node's, so the error does not wrap it.
	return errors.Join(fmt.Errorf("the copy of %s is damaged: %v", from.hello.Name, err), os.RemoveAll(c.folder))
}

// endFormer gives up the id of a damaged store for good, but fetches a whole copy first.
func (c *copying) endFormer(ctx context.Context, cluster string, members []answer) (err error) {
	i := c.node.known()
	if i.Former == nil {
		return nil
	}
	if c.node.stored() {
		if i.Source, err = c.copyWhole(ctx, cluster, members); err != nil {
			return err
		}
	}
	i.Former = nil
	return c.node.become(i)
}

// keepsStore reports whether the node's own store may be better than a damaged copy.
func (c *copying) keepsStore() bool { return c.node.known().KeepStore && c.node.stored() }

// waitsFor says why there is no copy yet, and whether a person has to act.
func (c *copying) waitsFor(cause error, answers []answer) error {
	if c.keepsStore() && noneWhole(answers, c.damaged) {
		return fmt.Errorf("a whole copy of a member's store. No member has one, so this node keeps its own store "+
			`(see "All nodes are damaged" in docs/operating/CLUSTER-DAMAGE.md): %w`, cause)
	}
	return fmt.Errorf("a whole copy of a member's store: %w", cause)
}

// hopeless reports whether all members have been damaged for lastResortAfter.
func (c *copying) hopeless(answers []answer) bool {
	now := c.node.o.Now()
	if !noneWhole(answers, c.damaged) {
		c.allDamaged = time.Time{}
		return false
	}
	if c.allDamaged.IsZero() {
		c.allDamaged = now
	}
	return now.Sub(c.allDamaged) >= lastResortAfter
}

// lastResort copies a damaged store, which protects the rest of the data better than no store.
// The node's old store may have the rows that the copy lacks, so it is kept for good.
func (c *copying) lastResort(ctx context.Context, cluster string, members []answer) error {
	n := c.node
	from := members[n.o.Random()%uint64(len(members))] // if it does not open, another one may
	if err := c.copy(ctx, from, copyRequest{Cluster: cluster, Damaged: true}); err != nil {
		return err
	}
	n.o.Log.Error("no member has a whole store, so this node accepts a damaged one", "from", from.hello.Name)
	old := filepath.Join(n.o.Folder, replacedFolder)
	if _, err := os.Stat(old); err != nil {
		if !n.stored() {
			return nil
		}
		old = n.StoreFolder()
	}
	kept := filepath.Join(n.o.Folder, keptPrefix+n.o.Now().UTC().Format("20060102T150405.000Z"))
	n.o.Log.Warn("the old store is kept until somebody removes it", "folder", kept)
	return errors.Join(os.Rename(old, kept), platform.SyncFolder(n.o.Folder), n.look())
}
