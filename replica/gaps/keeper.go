package gaps

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	// A member takes a step every stepEvery. So does a single node with work; else it rests.
	stepEvery, restFor = 3 * time.Second, time.Minute
	// stepsApart bounds how often notes are stored.
	stepsApart = time.Second
	// heardFor is how long a node counts on what another one has said.
	heardFor = 10 * time.Second
	// recordedBefore bounds how long before a gap has opened its samples were missed by recordings.
	recordedBefore = 2 * time.Minute
)

// Options connect a Keeper to its node.
type Options struct {
	Rows  kv.Store // in the log of Group
	Group lead.Group
	// Further says that the node is not of the first shard. Origin changes when its store is restored.
	Further bool
	Origin  uint64
	// Leader calls a shard's leader. It is nil on a single node.
	Leader call.Send
	// Nodes calls any node, and replaces Leader. It may be nil.
	Nodes *call.Client
	// AheadMax is how far in the future a sample may lie.
	AheadMax time.Duration
	// Directory is nil on a single node.
	Directory *directory.Directory
	// OnFull registers the function that hears of samples which a full disk refuses. It may be nil.
	OnFull func(refused func(oldest int64))
	// Room tells how full this node's disk is. It may be nil.
	Room func() kv.Room
	// Folder is the folder of the store. It may be empty.
	Folder string
	// Found returns what this node knows of the gaps that reads find by themselves. It may be nil.
	Found func() []gap.Gap
	// Oldest returns the first time that any retention policy keeps. It may be nil.
	Oldest func() int64
	// Late returns the late writes of this node. It may be nil.
	Late func() gap.LateWrites
	// Rewrites reports whether relabelling may change a label of written series. It may be nil.
	Rewrites func(label string) bool
	// Ready is closed once the sources have published what this node's store knows. It may be nil.
	Ready <-chan struct{}
	// Interval returns that of rule groups which set none. It may be nil.
	Interval func() time.Duration
	Now      func() time.Time
	Log      *slog.Logger
}

// Keeper is one node's part in the list.
type Keeper struct {
	o       Options
	board   *gap.Board
	wake    chan struct{}
	writing sleep.Mutex // of rows, and of what is heard
	pledge  pledge
	began   time.Time
	older   map[string]int64 // by ID; writing guards it
	ages    elapsed.Ages     // of losses

	wakeFull chan struct{}
	file     fullFile

	onImport func(tenant string) (shared bool, _ error) // may be nil

	mu       sync.Mutex
	pending  []gap.Gap               // by ID
	spoke    map[gap.Cause]time.Time // when each source last published here
	heard    time.Time               // when the leader last replied
	led      time.Time               // since when this node leads; zero: it does not
	rows     []row                   // by ID
	notes    map[string]*note        // by ID
	openings map[string]opening      // by Key
	imports  map[string]time.Time    // by ID: when each last spoke
}

// note is a gap that is yet to be stored, or that of recordings which go on.
type note struct {
	row
	sent bool
	held bool // see Hold
	told bool // Another node has noted this gap of a full disk, and stores it while it lasts.
}

// opening is when a gap opened, and when it was last known to be open.
type opening struct{ first, last time.Time }

// New returns a Keeper that shows the stored gaps. Run must follow.
func New(o Options) *Keeper {
	if o.Nodes != nil {
		o.Leader = o.Nodes.Leader
	}
	k := &Keeper{
		o: o, board: gap.NewBoard(), wake: make(chan struct{}, 1), writing: make(sleep.Mutex, 1),
		spoke: map[gap.Cause]time.Time{}, notes: map[string]*note{}, openings: map[string]opening{},
		pledge: pledge{mu: make(sleep.Mutex, 1)}, began: o.Now(), imports: map[string]time.Time{},
		wakeFull: make(chan struct{}, 1),
	}
	k.load()
	k.loadFull()
	if o.OnFull != nil {
		o.OnFull(k.Full)
	}
	return k
}

// Board returns what reads ask.
func (k *Keeper) Board() *gap.Board { return k.board }

func (k *Keeper) leads() bool { return !k.o.Further && k.o.Group.View().Here }

// Publish replaces the pending gaps of a cause. They need no ID, and a zero Opened means now. A source calls it
// when its node begins to lead, also with no gaps. A node that hears from the leader ignores it.
func (k *Keeper) Publish(cause gap.Cause, gaps []gap.Gap) {
	leads := k.leads()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.o.Now()
	if !leads && now.Sub(k.heard) < heardFor {
		return
	}
	k.spoke[cause] = now
	k.replaceLocked(func(g gap.Gap) bool { return g.Cause == cause }, gaps)
}

// replaceLocked puts pending gaps in the place of others.
func (k *Keeper) replaceLocked(goes func(gap.Gap) bool, gaps []gap.Gap) {
	if len(gaps) == 0 && !slices.ContainsFunc(k.pending, goes) {
		return
	}
	k.rememberLocked()
	byID := map[string]gap.Gap{}
	for _, g := range k.pending {
		if !goes(g) {
			byID[g.ID] = g
		}
	}
	for _, g := range gaps {
		g.Opened = k.openingLocked(g.Key(), g.Opened)
		byID[g.Key()] = g.Identified()
	}
	if len(byID) != len(k.pending) {
		sleep.Wake(k.wake)
	}
	k.setPendingLocked(sorted(byID))
}

// setPendingLocked takes a list by ID. A gap that was only presumed leaves no opening, or the next
// one would hold no alert that has fired since.
func (k *Keeper) setPendingLocked(pending []gap.Gap) {
	for _, g := range k.pending {
		if g.Presumed && find(pending, g.ID) == nil {
			delete(k.openings, g.ID)
		}
	}
	k.pending = pending
	k.showLocked()
}

func sorted[T any](byID map[string]T) []T {
	list := make([]T, 0, len(byID))
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		list = append(list, byID[id])
	}
	return list
}

// rememberLocked notes that the pending gaps are open now.
func (k *Keeper) rememberLocked() {
	for _, g := range k.pending {
		if _, known := k.openings[g.ID]; !known || !g.Cause.FoundByReads() {
			k.openings[g.ID] = opening{g.Opened, k.o.Now()}
		}
	}
}

// openingLocked returns the first opening of a gap that is open now.
func (k *Keeper) openingLocked(key string, said time.Time) time.Time {
	now := k.o.Now()
	o := k.openings[key]
	if now.Sub(o.last) >= gap.ReopenWithin {
		o.first = cmp.Or(said, now).UTC().Truncate(time.Millisecond)
	}
	k.openings[key] = opening{o.first, now}
	return o.first
}

// Lose notes a lost gap, and does not wait. One with the same tenant, cause, source and opening grows.
// A zero Opened continues such a gap of the last five minutes.
func (k *Keeper) Lose(g gap.Gap) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if g.Opened.IsZero() {
		g.Opened = k.openingLocked("lost "+g.Key(), g.Opened)
	}
	k.noteLocked(lostRow(g, k.o.Now()))
}

// Recorded notes that a rule stores its result for a time, although its input meets a pending or accepted gap.
// The rule calls it before each such write. It does not wait.
func (k *Keeper) Recorded(tenant, name string, at time.Time, input *gap.Gap) {
	k.mu.Lock()
	defer k.mu.Unlock()
	g := gap.Gap{
		Tenant: tenant, Cause: gap.Recording, Source: input.Key(), Opened: input.Opened, Names: []string{name},
		Max: at.UnixMilli(), Text: "recorded values may be wrong, as rules ran in this gap: " + input.Text,
		Marks: gap.Marks{Input: input.Cause},
	}
	switch {
	case input.Cause == gap.Recording: // A chain of rules has one row.
		g.Source = input.Source
		g.Text = input.Text
		g.Marks = input.Marks
	case g.Opened.IsZero():
		g.Opened = k.openingLocked(g.Source, g.Opened)
	}
	g.Min = min(g.Max, max(input.Min, g.Opened.Add(-recordedBefore).UnixMilli()))
	r := lostRow(g, k.o.Now())
	if n := k.notes[r.ID]; n != nil && n.Min <= r.Min && n.Allows("__name__", name) && k.lastsLocked(&n.Gap) {
		n.Max = max(n.Max, r.Max) // The row has no end meanwhile.
		return
	}
	k.noteLocked(r)
}

func (k *Keeper) noteLocked(r row) {
	if n := k.notes[r.ID]; n != nil {
		r.Widen(&n.Gap)
	}
	k.notes[r.ID] = &note{row: r}
	k.showLocked()
	sleep.Wake(k.wake)
}

// find returns nil if a list by ID lacks an id.
func find(gaps []gap.Gap, id string) *gap.Gap {
	if i, found := slices.BinarySearchFunc(gaps, id, func(g gap.Gap, id string) int { return cmp.Compare(g.ID, id) }); found {
		return &gaps[i]
	}
	return nil
}

// lastsLocked reports whether g is a gap of recordings whose cause lasts, also an accepted one or a stopped import.
func (k *Keeper) lastsLocked(g *gap.Gap) bool {
	if g.Cause != gap.Recording {
		return false
	}
	cause := find(k.pending, g.Source)
	if stored := k.storedLocked(g.Source); stored != nil && stored.Pending() { // that of an import, or of owed rounds
		cause = stored
	}
	return cause != nil && cause.Opened.Equal(g.Opened) && !cause.Quiet || k.stoppedImportLocked(g) != nil
}

// storedLocked returns nil if no row has an id.
func (k *Keeper) storedLocked(id string) *gap.Gap {
	if at, found := slices.BinarySearchFunc(k.rows, id, func(r row, id string) int { return cmp.Compare(r.ID, id) }); found {
		return &k.rows[at].Gap
	}
	return nil
}

// showLocked sets the board.
func (k *Keeper) showLocked() {
	byID := map[string]gap.Gap{}
	for _, g := range k.pending {
		byID[g.ID] = g
	}
	for _, r := range k.rows {
		if g, open := byID[r.ID]; !r.Accepted {
			byID[r.ID] = r.Gap
		} else if open {
			g.State, g.Accepted, g.Ended = gap.Lost, true, r.Ended
			byID[r.ID] = g
		}
	}
	for id, n := range k.notes {
		g := n.Gap
		if stored, ok := byID[id]; ok {
			stored.Widen(&g)
			g = stored
		}
		if k.lastsLocked(&g) {
			endless(&g)
		}
		byID[id] = g
	}
	for id, g := range byID {
		if g.Cause != gap.Recording || !g.Pending() {
			continue
		}
		cause, stopped := byID[g.Source], k.stoppedImportLocked(&g)
		if stopped != nil {
			cause = *stopped
		}
		if cause.Accepted || stopped != nil {
			g.State, g.Accepted, g.Ended = gap.Lost, true, cause.Ended
			byID[id] = g
		}
	}
	k.board.Set(sorted(byID))
}

// endless makes a gap of recordings one whose cause lasts.
func endless(g *gap.Gap) { g.State, g.Max, g.Ended = gap.Away, gap.Open, time.Time{} }

// Run keeps the list until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	if k.o.Nodes != nil && k.o.Room != nil {
		var watching sync.WaitGroup
		watching.Go(func() { k.watchFull(ctx) })
		defer watching.Wait()
	}
	for failed := false; ; {
		_, attempt := health.BeginJob(ctx, "storing of gaps", health.Brief)
		err := k.Sync(ctx)
		k.mu.Lock()
		noted, pause := len(k.notes) > 0, restFor
		if k.o.Leader != nil || noted || len(k.pending)+len(k.imports) > 0 || err != nil {
			pause = stepEvery
		}
		k.mu.Unlock()
		if err != nil && noted && !failed && ctx.Err() == nil {
			k.o.Log.Warn("gaps are not stored yet, and this node keeps them in memory", "err", err)
		}
		failed = err != nil && noted
		if !failed {
			err = nil
		}
		attempt.Note(err)
		attempt.End()
		sleep.For(ctx, stepsApart)
		if sleep.OnFor(ctx, k.wake, pause-stepsApart); ctx.Err() != nil {
			return nil
		}
	}
}

// Leave tries to store the notes of a node that stops.
func (k *Keeper) Leave() {
	k.saveFull()
	if len(k.unsent()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepsApart)
	defer cancel()
	if err := k.Sync(ctx); err != nil {
		k.o.Log.Error("gaps were not stored before the stop", "err", err)
	}
}

// Sync returns nil once the first shard has stored all that this node has noted.
func (k *Keeper) Sync(ctx context.Context) (err error) {
	if !sleep.Lock(ctx, k.writing) {
		return ctx.Err()
	}
	defer k.writing.Unlock()
	defer k.saveFull()
	due, pledgeErr := k.inherit()
	sent := k.unsent()
	q := question{Lost: slices.Collect(maps.Values(sent)), Older: k.olderWrites(), own: true}
	if k.o.Found != nil {
		q.Found = k.o.Found()
	}
	if k.leads() {
		err = k.tend(q)
	} else {
		err = k.follow(ctx, q)
	}
	if due && err == nil {
		pledgeErr = k.withdraw()
	}
	if err == nil {
		k.pledge.delivered()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for n, r := range sent {
		if n.sent = err == nil; n.sent && !n.held && k.notes[n.ID] == n && n.Max == r.Max && !k.lastsLocked(&n.Gap) {
			delete(k.notes, n.ID)
		}
	}
	if len(sent) > 0 {
		k.showLocked()
	}
	return cmp.Or(err, pledgeErr)
}

// lockAndEdit is edit for a caller that does not hold writing.
func (k *Keeper) lockAndEdit(ctx context.Context, change func(rows map[string]row)) error {
	if !sleep.Lock(ctx, k.writing) {
		return ctx.Err()
	}
	defer k.writing.Unlock()
	return k.edit(change)
}

// unsent returns the notes that the leader lacks.
func (k *Keeper) unsent() map[*note]row {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.rememberLocked()
	maps.DeleteFunc(k.openings, func(_ string, o opening) bool { return k.o.Now().Sub(o.last) >= gap.ReopenWithin })
	due := map[*note]row{}
	for _, n := range k.notes {
		if n.told && k.o.Now().UnixMilli() <= n.Max {
			continue
		}
		if !n.sent || !n.held && !k.lastsLocked(&n.Gap) {
			due[n] = n.row
		}
	}
	return due
}
