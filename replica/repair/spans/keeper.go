package spans

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// Peer is a member of the keyspaces' log.
type Peer struct{ Name, Address string }

// Local is the store of this node.
type Local interface {
	kv.Store
	kv.Replacer
}

// Options identify this node and connect it to the others. All have to be set.
type Options struct {
	Name    string
	Cluster string
	Store   *strong.Store
	Local   Local
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	// Damaged asks for a call of Repair.
	Damaged func(s strong.Span, outvoted bool, reason string)
	// Undecided reports how this node differs from others without a majority; empty: in none.
	Undecided func(text string)
	// Folder takes the outvoted rows.
	Folder string
	Now    func() time.Time
	Log    *slog.Logger
}

// Keeper is a node's part in comparing and repairing keys.
type Keeper struct {
	o         Options
	comparing chan struct{} // has an element during a comparison
	ages      elapsed.Ages  // of the files of outvoted keys

	mu       sync.Mutex
	hashing  *hashing // the last one; nil: none yet
	digestAt time.Time
	doubts   doubts
}

// New returns a Keeper. It needs Run.
func New(o Options) *Keeper {
	k := &Keeper{o: o, comparing: make(chan struct{}, 1), doubts: doubts{rows: map[string]bool{}}}
	o.Store.Guard().OnDoubt(k.doubt)
	return k
}

const (
	firstAfter = time.Hour
	every      = 24 * time.Hour
	dueLook    = time.Minute
	// answersMax bounds the questions of other nodes that are answered at a time.
	answersMax = 16
)

// Run answers other nodes, hashes what the log asks for, and compares daily while this node
// leads. It closes the listener when ctx ends.
func (k *Keeper) Run(ctx context.Context, questions net.Listener) {
	var running sync.WaitGroup
	defer running.Wait()
	k.mu.Lock()
	k.digestAt = k.o.Now().Add(firstAfter - every)
	k.mu.Unlock()
	k.o.Store.OnDigest(func(d strong.Digest) { k.beginHashing(ctx, d, &running) })
	defer k.o.Store.OnDigest(nil)
	running.Go(func() { k.serve(ctx, questions, &running) })
	defer questions.Close()
	for sleep.For(ctx, dueLook) {
		k.removeOldFiles()
		for _, s := range k.o.Store.Guard().Distrusted() { // a repair that was ending may have taken the first request for its own
			k.o.Damaged(s, false, "its rows may differ from those of the other nodes")
		}
		k.mu.Lock()
		due := k.o.Now().Sub(k.digestAt) >= every
		k.mu.Unlock()
		leads := k.o.Store.Leads()
		if leads && !due {
			continue
		}
		err := health.RunJob(ctx, "comparison of keys", health.Long, func(ctx context.Context) (err error) {
			if leads {
				_, err = k.compareAsLeader(ctx)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			k.o.Log.Warn("keys of the replicas not compared", "error", err)
		}
	}
}

func (k *Keeper) serve(ctx context.Context, questions net.Listener, running *sync.WaitGroup) {
	places := make(chan struct{}, answersMax)
	for conn, err := questions.Accept(); err == nil; conn, err = questions.Accept() {
		select {
		case places <- struct{}{}:
		default:
			_ = conn.Close() // the other node asks again
			continue
		}
		running.Go(func() {
			defer func() { <-places }()
			l := newLink(ctx, conn)
			defer l.close()
			k.answer(ctx, l)
		})
	}
}

// answer serves the one question of a connection.
func (k *Keeper) answer(ctx context.Context, l *link) {
	var q question
	if l.readMessage(&q) != nil {
		return
	}
	var a answer
	var err error
	switch {
	case q.Cluster != k.o.Cluster:
		err = errors.New("it belongs to another cluster")
	case k.o.Store.Group().Diverged() != "":
		err = errDiverged
	case q.Rows != nil:
		if err = k.sendRows(ctx, l, *q.Rows); err == nil {
			return
		}
	case q.Compare:
		a.Report, err = k.compareFor(ctx, l)
	case q.Verdict != nil:
		k.obey(*q.Verdict)
	default:
		a, err = k.sums(ctx, q.Sums)
	}
	if err != nil {
		_ = l.write(frameFailure, []byte(err.Error())) // the other node may have left
		return
	}
	_ = l.writeMessage(a)
}

// call returns the answer to a question.
func (k *Keeper) call(ctx context.Context, p Peer, q question) (a answer, err error) {
	conn, err := k.o.Dial(ctx, p.Address)
	if err != nil {
		return a, err
	}
	l := newLink(ctx, conn)
	defer l.close()
	q.Cluster = k.o.Cluster
	if err := l.writeMessage(q); err != nil {
		return a, err
	}
	err = l.readMessage(&a)
	return a, err
}

// members returns all members of the log, this node too.
func (k *Keeper) members() (all []Peer) {
	for _, m := range k.o.Store.Group().Status().Members {
		all = append(all, Peer{m.Name, m.Address})
	}
	return all
}

func family(prefix byte) strong.Span {
	return strong.Span{Lower: []byte{prefix}, Upper: []byte{prefix + 1}}
}

// logged are the families whose rows the log writes. They are equal on all replicas at an index.
var logged = []byte{
	keyspace.Blobs, keyspace.Documents, keyspace.Generic, keyspace.Commits,
	keyspace.Changes, keyspace.Revisions, keyspace.Policies, keyspace.Regional, keyspace.Units,
}

// Families returns the families in which a repair replaces rows.
func Families() []byte { return append([]byte{keyspace.Catalog, keyspace.Structures}, logged...) }

// Memory returns the spans of the memory keyspaces. Each node folds its log into these rows at
// its own pace, so they are compared by their content, and replaced only together.
func Memory() []strong.Span {
	return []strong.Span{family(keyspace.Catalog), family(keyspace.Structures)}
}

func inMemory(s strong.Span) bool {
	return family(keyspace.Catalog).Covers(s) || family(keyspace.Structures).Covers(s)
}

// unit returns the spans that are replaced together in order to replace s.
func unit(s strong.Span) ([]strong.Span, error) {
	if inMemory(s) {
		return Memory(), nil
	}
	for _, prefix := range logged {
		if family(prefix).Covers(s) && s.Has(s.Lower) {
			return []strong.Span{s}, nil
		}
	}
	return nil, fmt.Errorf("%s is no span of the keyspaces", s)
}

// Distrust makes reads fail of what Repair replaces for s.
func (k *Keeper) Distrust(s strong.Span) {
	spans, _ := unit(s) // other rows are not read through a span
	k.o.Store.Distrust(spans)
}

// describe names what a span holds, for people.
func describe(s strong.Span) string {
	if inMemory(s) {
		return "memory keyspaces"
	}
	owner, _ := keyspace.Owner(s.Lower)
	return owner.Holds
}

// take waits for a turn, which the caller ends by receiving from the channel.
func take(ctx context.Context, turn chan struct{}) error {
	if !sleep.Lock(ctx, turn) {
		return ctx.Err()
	}
	return nil
}
