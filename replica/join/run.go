package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	lookPause = 250 * time.Millisecond
	// markPause lies between two marks. A store that is older is noticed.
	markPause = 20 * time.Second
	// notePause lies between two notes of how complete a store is.
	notePause = 2 * time.Second
	// movedPause lies between two requests to be known at this node's present address.
	movedPause = 2 * time.Second
	// leaderlessMax is how long there may be no leader until the node asks others why.
	leaderlessMax = 5 * time.Second
)

// Store is a store that can be copied while it is in use.
type Store interface {
	kv.Store
	kv.Checkpointer
}

// Book has the addresses to which frames of the logs go: wire.Peers.
type Book interface {
	Set(id uint64, address string)
	Remove(id uint64)
}

// Parts are what a running member consists of.
type Parts struct {
	Store  Store
	Peers  Book
	Groups map[uint16]*log.Group

	// What follows may be nil.

	// Directory gets the newer maps that other nodes have.
	Directory *directory.Directory
	// FirstLed reports whether a leader of the first shard responds. Only further shards ask.
	FirstLed func() bool
	// Charter returns what a new shard begins with, as of now. Only the first shard is asked.
	Charter func(context.Context) (Charter, error)
	// Damaged says what of the store is damaged or being repaired.
	Damaged func() error
	// Differs reports damage that a copy of the store would not show. It may be nil.
	Differs func() bool
	// Found takes the error of a checkpoint that could not be made, or not be verified.
	Found func(error)
	// Split is called again and again while the old cluster of a node that was reset may take writes.
	Split func()
	// Needed reports whether the store has rows that only this node may have. A replaced node keeps it so long.
	Needed func() bool
	// Current returns a time before which the store has all that was acknowledged. Without it, a leader that is heard counts as proof.
	Current func() time.Time
}

// Run does a member's duties until ctx ends: it lets others copy the store, keeps their
// addresses, and changes the members of the groups that this node leads. It returns
// ErrAnew when this node needs another store, and ErrRemoved when it is no member any more.
func (n *Node) Run(ctx context.Context, p Parts) error {
	n.mu.Lock()
	n.parts = &p
	n.repair = repair{}
	n.mu.Unlock()
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer func() {
		stop()
		n.mu.Lock()
		n.parts = nil
		n.mu.Unlock()
		all.Wait()
	}()
	for id := range p.Groups {
		all.Go(func() { n.leadGroup(ctx, id, p.Groups) })
	}
	defer health.PollJob(ctx, "reload of the cluster's certificates", n.o.Port.LoadCertificates)()
	all.Go(func() { n.locate(ctx) })
	all.Go(func() { n.verifySuspected(ctx, p) })
	all.Go(func() { n.watchSplit(ctx, p) })
	all.Go(func() { n.awaitNewcomers(ctx, p) })
	if p.Directory != nil {
		all.Go(func() { n.pullMaps(ctx, p.Directory) })
		all.Go(func() { n.probeUnheard(ctx) })
	}
	if p.FirstLed != nil && n.Shard() != placement.First {
		all.Go(func() { n.knock(ctx, p.FirstLed) })
	}
	w := &watcher{node: n, parts: p, known: map[uint64]bool{}, began: n.o.Now(), led: n.o.Now(), marked: n.o.Now()}
	for {
		if err := n.obeyMap(p.Directory); err != nil {
			return err
		}
		if err := w.look(ctx); err != nil {
			return err
		}
		if !n.nextLook(ctx) {
			w.mark(n.o.Now())
			return nil
		}
	}
}

// roles are the words for log.Role.
var roles = map[log.Role]string{log.Voter: "voter", log.Learner: "learner", log.Gone: "gone"}

// nextLook waits until the clock reaches a multiple of lookPause, so that the loops of an idle
// member share one wakeup. It returns false once ctx has ended.
func (n *Node) nextLook(ctx context.Context) bool {
	return sleep.For(ctx, lookPause-time.Duration(n.o.Now().UnixNano())%lookPause)
}

// leadGroup changes the members of a group whenever this node leads it.
func (n *Node) leadGroup(ctx context.Context, id uint16, groups map[uint16]*log.Group) {
	g := groups[id]
	var failure health.LastError
	defer failure.Watch(ctx, fmt.Sprint("change of the members of log ", id))()
	for n.nextLook(ctx) {
		s := g.Status()
		if s.Leader != s.ID {
			continue
		}
		changes := n.planGroup(id, &s, groups)
		if len(changes) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, changeMax)
		step := failure.Begin()
		err := g.Change(limited, changes...)
		step.End()
		cancel()
		if err != nil && !errors.Is(err, log.ErrNotLeader) && ctx.Err() == nil {
			step.Fail(err)
			n.o.Log.Warn("members of the cluster not changed", "group", id, "error", err)
		}
		for _, m := range changes {
			if err == nil {
				n.o.Log.Info("member of the cluster changed", "group", id, "raft_id", m.ID, "name", m.Name, "role", roles[m.Role])
			}
		}
	}
}

// watcher looks after what a member knows of the others. It belongs to Run.
type watcher struct {
	node    *Node
	parts   Parts
	known   map[uint64]bool // members whose addresses the book has
	marked  time.Time       // when the store was
	moved   time.Time       // when the present address was last told
	led     time.Time       // when all groups last had a leader for this member, or others were asked why not
	told    bool            // that this node has diverged
	cleared bool            // the store that this one has replaced is set aside
	inStep  bool            // It has had the whole log while the map had it leave.

	began    time.Time
	noted    time.Time // when note last looked
	misnamed string    // the problem that is published, see name
}

func (w *watcher) look(ctx context.Context) error {
	n, now := w.node, w.node.o.Now()
	if diverged, err := w.diverged(); diverged {
		return err
	}
	if r := n.repairing(); r.source != "" {
		return n.renounce(r.reason, r.source)
	}
	members := map[uint64]log.Member{}
	led, whole := true, true // all groups, this member among them; the cluster
	for id, g := range w.parts.Groups {
		s := g.Status()
		if s.Behind {
			n.reuseLedger()
			return n.Renounce(fmt.Sprintf("it was away for so long that the log of group %d no longer has the entries that it needs", id))
		}
		if errors.Is(s.Err, log.ErrForgotten) {
			return n.Renounce(s.Err.Error())
		}
		own := false
		for _, m := range s.Members {
			members[m.ID] = m.Member
			own = own || m.ID == s.ID
		}
		led = led && own && s.Leader != 0
		whole = whole && n.whole(&s, now)
	}
	w.addresses(members)
	if led {
		w.led = now
	} else if err := w.askWhy(ctx, members, now); err != nil {
		return err
	}
	if err := w.name(); err != nil {
		return err
	}
	if old, ok := members[n.ID()]; ok && led && now.Sub(w.moved) >= movedPause {
		if own := n.self(old.ID); own.Address != "" && (own.Address != old.Address || own.Name != old.Name) {
			w.moved = now
			w.move(ctx, own)
		}
	}
	if now.Sub(w.marked) >= markPause {
		w.mark(now)
	}
	if now.Sub(w.noted) >= notePause {
		w.note(now)
	}
	if led && !w.cleared && w.complete(now) {
		w.clear()
	}
	w.inStep = w.inStep || led && n.replacement().Leaves(n.o.Name) && w.complete(now)
	if i := n.known(); i.Reset && len(members) > 1 {
		i.Reset = false
		return n.become(i)
	}
	if i := n.known(); i.Fresh && whole {
		n.o.Log.Info("the cluster is complete and accepts writes", "cluster", i.Cluster)
		i.Fresh = false
		return n.become(i)
	}
	return nil
}

// clear sets aside the store that a copy has replaced. It may have writes that the cluster has lost unnoticed.
func (w *watcher) clear() {
	w.cleared = true
	if err := w.node.o.Aside.Put(replacedFolder, aside.Recopied); err != nil {
		w.node.o.Log.Warn("replaced store not set aside", "error", err)
	}
}

// whole reports whether all nodes that were named at first have what the founder has, and
// vote if they are to.
func (n *Node) whole(s *log.Status, now time.Time) bool {
	if s.Leader != s.ID { // a founder that does not lead has others that vote
		return s.Leader != 0 && len(s.Members) >= n.founders()
	}
	there := 0
	for _, m := range s.Members {
		if ready(s, m, now) {
			there++
		}
	}
	return there >= n.founders() && len(plan(s, now)) == 0
}

// complete reports whether the store has all that was acknowledged, but for moments.
func (w *watcher) complete(now time.Time) bool {
	for _, g := range w.parts.Groups {
		s := g.Status()
		leads := func(m log.MemberStatus) bool {
			return m.ID == s.Leader && (m.ID == s.ID || now.Sub(m.Heard) < silentAfter)
		}
		if s.Err != nil || s.Applied < s.Committed || !slices.ContainsFunc(s.Members, leads) {
			return false
		}
	}
	return true
}

// askWhy asks the others now and then whether this node is still a member: a leader does not tell.
func (w *watcher) askWhy(ctx context.Context, members map[uint64]log.Member, now time.Time) error {
	n := w.node
	pause := leaderlessMax
	if n.replaced() || n.replacement().Leaves(n.o.Name) {
		pause = leavingPause
	}
	if now.Sub(w.led) < pause {
		return nil
	}
	w.led = now
	var addresses []string
	for id, m := range members {
		if id != n.ID() {
			addresses = append(addresses, m.Address)
		}
	}
	if s := n.Map().Shard(n.Shard()); s.Replaces() { // All members that this node knows may have been replaced.
		for _, listed := range s.Nodes {
			if listed.Name != n.o.Name && !slices.Contains(addresses, listed.Address) {
				addresses = append(addresses, listed.Address)
			}
		}
	}
	disowning := slices.DeleteFunc(n.askEach(ctx, addresses, n.ID()), func(a answer) bool {
		return a.err != nil || a.hello.Cluster != n.Cluster() || !a.hello.Removed
	})
	if len(disowning) == 0 {
		return nil
	}
	if n.learnFrom(ctx, disowning); n.Map().Revision < disowning[0].hello.Revision {
		return nil // The map may say that it was replaced.
	}
	return n.dismissed(w.inStep)
}

// addresses brings the book up to date.
func (w *watcher) addresses(members map[uint64]log.Member) {
	for id, m := range members {
		if id != w.node.ID() {
			w.known[id] = true
			w.parts.Peers.Set(id, m.Address)
		}
	}
	for id := range w.known {
		if _, ok := members[id]; !ok {
			delete(w.known, id)
			w.parts.Peers.Remove(id)
		}
	}
}

// move has this node's present name and address written into the groups.
func (w *watcher) move(ctx context.Context, own log.Member) {
	n := w.node
	ctx, cancel := context.WithTimeout(ctx, helloMax)
	defer cancel()
	err := n.admitTo(ctx, admission{Cluster: n.Cluster(), Member: own, Level: n.o.Level})
	if err != nil && ctx.Err() == nil {
		n.o.Log.Warn("could not send this node's address to the members", "address", own.Address, "error", err)
	}
}

// mark tells this store from older copies of it, and notes until when it is complete.
func (w *watcher) mark(now time.Time) {
	w.marked = now
	n, store := w.node, w.parts.Store
	n.mendIdentity()
	row, err := readMembership(store)
	if err == nil {
		row.Complete = cmp.Or(w.completeAt(now), row.Complete)
		err = n.mark(new(kv.Batch), store, row, n.known())
	}
	if err != nil {
		n.o.Log.Warn("store not marked: a backup of it that is put back here may not be noticed", "error", err)
	}
}

// completeAt returns the value for membership.Complete, or 0. Its readers subtract silentAfter.
func (w *watcher) completeAt(now time.Time) int64 {
	if w.parts.Current != nil {
		return max(min(now.UnixMilli(), w.parts.Current().Add(silentAfter).UnixMilli()), 0)
	}
	if w.complete(now) {
		return now.UnixMilli()
	}
	return 0
}

// note keeps membership.Complete fresh between two marks, for a process that is killed. It syncs the row, because
// the logs of an idle member do not.
func (w *watcher) note(now time.Time) {
	w.noted = now
	var b kv.Batch
	b.UseReserve()
	row, err := readMembership(w.parts.Store)
	before := row.Complete
	row.Complete = cmp.Or(w.completeAt(now), before)
	if err == nil && row.Complete != before && row.set(&b) == nil {
		_ = w.parts.Store.Apply(&b, kv.Sync) // The next mark reports a store that fails.
	}
}
