package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
)

// The first shard's leader backs up a cluster with several shards:
//
//  1. It calls one node of each shard, which verifies its store. That takes long, and holds up nothing.
//  2. It takes its turn, so that no move or deletion begins, and has all shards finish and hold back
//     their transactions. Each node passes its barriers and takes a checkpoint, if it has the
//     leader's map and has carried out the same deletions.
//  3. It confirms that it still leads, that no hold has lapsed, and that the map is the same: detours
//     wait for no turn. Else it repeats step 2.
//  4. Each node uploads its checkpoint. The leader writes the manifest, and prunes.
//
// A node's checkpoint lives as long as its call.

const (
	// cutMax is how long a backup repeats step 2, and cutInterval lies between two tries.
	cutMax, cutInterval = 2 * time.Minute, 2 * time.Second
	// checkpointMax bounds one try, once it has the turn.
	checkpointMax = time.Minute
	// partSilentMax is how long a backup waits for a node that misses its heartbeats.
	partSilentMax = 30 * time.Second
)

const methodPart = "backup.part"

var methodBackup = call.JSONMethod[snapshot.Tolerance, snapshot.Outcome]{Name: "backup", At: call.Leader}

// Member is this node's part in its cluster.
type Member interface {
	Term() uint64                  // in which this node leads, or 0
	CatchUp(context.Context) error // returns once this node has all that its shard has acknowledged
	Heard() []cluster.Member       // the nodes that the gossip knows
	Describe(next *placement.Map)  // records the first shard's id and members
	// Absent returns an error if any node reaches a shard, or its node with a name.
	Absent(ctx context.Context, shard placement.Number, node string) error
}

// Options connect a Service to its node. All must be set.
type Options struct {
	To           backup.Location                               // Its Where is empty without backup.to.
	Barrier      func(context.Context) error                   // of the samples' log
	Deletions    func() (logged uint64, busy bool)             // the last one's number, and whether any is yet to be carried out
	KeptDeletion func(number uint64) error                     // nil if this replica still has that deletion
	Unlisted     func(shard placement.Number, node string) int // counts the keyspaces of which a node has no copy
	Spares       func() []placement.Spare
	StopFirst    func(*placement.Shard) []string // the warning about the old nodes of a shard
	Stopping     <-chan struct{}                 // closed as soon as the node begins to stop
	Now          func() time.Time
	Log          *slog.Logger
	// Hold finishes and holds back the transactions of shards. Release fails if a hold has lapsed.
	Hold func(context.Context, []placement.Number) (release func() error, err error)
}

// Service is one node's part in the backups and restores of shards.
type Service struct {
	member    Member
	directory *directory.Directory
	client    *call.Client
	taker     *snapshot.Taker
	options   Options
}

// New returns a Service that other nodes can call after Serve.
func New(m Member, d *directory.Directory, c *call.Client, t *snapshot.Taker, o Options) *Service {
	return &Service{member: m, directory: d, client: c, taker: t, options: o}
}

// Serve registers the methods. The leader calls backUp for AskLeader, and goes on if the caller leaves.
func (s *Service) Serve(calls call.Registry, backUp func(context.Context, snapshot.Tolerance) snapshot.Outcome) {
	calls.Handle(methodPart, call.Method{Serve: s.servePart})
	methodRestore.Serve(calls, s.restore)
	methodBackup.Serve(calls, func(_ context.Context, allowed snapshot.Tolerance) (snapshot.Outcome, error) {
		ctx, end := sleep.Until(context.Background(), s.options.Stopping, snapshot.ErrStopping)
		defer end()
		return backUp(ctx, allowed), nil
	})
}

// Cut is what all checkpoints of a backup have in common.
type Cut struct {
	Revision  uint64 `json:"revision"`
	Deletions uint64 `json:"deletions"`
}

// partStep is a frame to a node: it is to take a checkpoint at a cut, or without one to upload the last.
type partStep struct {
	At *Cut `json:"at,omitempty"`
}

// partReply is a node's frame.
type partReply struct {
	Refusal  string          `json:"refusal,omitempty"` // why it has taken no checkpoint
	Warnings []string        `json:"warnings,omitempty"`
	Uploaded backup.Uploaded `json:"uploaded,omitzero"`
}

// standsAt returns nil if this replica is at a cut, and has no deletion to carry out.
func (s *Service) standsAt(at Cut) error {
	switch logged, busy := s.options.Deletions(); {
	case s.directory.Logged().Revision != at.Revision:
		return errors.New("the map of shards changes")
	case logged != at.Deletions, busy:
		return errors.New("a deletion is under way")
	}
	return nil
}

// AskLeader has the first shard's leader make a backup.
func (s *Service) AskLeader(ctx context.Context, allowed snapshot.Tolerance) snapshot.Outcome {
	r, err := methodBackup.Ask(ctx, s.client.Leader, placement.First, allowed)
	if err != nil {
		return snapshot.Outcome{Error: "back up: " + err.Error(), Again: true}
	}
	return r
}

// partCall is the call to the node that backs up one shard.
type partCall struct {
	shard  placement.Number
	node   string
	stream *call.Stream
	end    context.CancelFunc
	last   partReply
}

// step sends a frame, and waits for the reply. If ctx ends first, so does the call.
func (p *partCall) step(ctx context.Context, s partStep) error {
	defer context.AfterFunc(ctx, p.end)()
	err := call.SendJSON(p.stream.Send, s)
	if err == nil {
		p.last, err = call.JSON[partReply](p.stream.Receive())
	}
	return err
}

func (p *partCall) upload(ctx context.Context) (backup.Uploaded, error) {
	defer health.Await(ctx)()
	err := p.step(ctx, partStep{})
	return p.last.Uploaded, err
}

// lacks names the shard in an error, which may be nil.
func (p *partCall) lacks(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the backup lacks shard %d: %w", p.shard, err)
}

// Take takes steps 1 to 3 at the first shard's leader.
func (s *Service) Take(ctx context.Context, allowed snapshot.Tolerance) (all backup.Snapshot, err error) {
	if err := s.directory.Closed(); err != nil {
		return all, fmt.Errorf("%w: %w", snapshot.ErrNotTaken, err)
	}
	var parts []*partCall
	for _, n := range s.directory.Logged().Serving() {
		parts = append(parts, &partCall{shard: n})
	}
	all.Remove = func() error {
		for _, p := range parts {
			if p.stream != nil {
				p.stream.Close()
				p.end()
			}
		}
		return nil
	}
	err = call.All(ctx, parts, func(ctx context.Context, p *partCall) error { return p.lacks(s.openPart(ctx, p, allowed)) })
	for until, again := time.Now().Add(cutMax), err == nil; again; {
		all.Shards, again, err = s.checkpoints(ctx, parts)
		again = again && time.Now().Before(until) && sleep.For(ctx, cutInterval)
	}
	if err != nil {
		return backup.Snapshot{}, errors.Join(fmt.Errorf("%w: %w", snapshot.ErrNotTaken, err), all.Remove())
	}
	for _, p := range parts {
		all.Shards.Parts = append(all.Shards.Parts, backup.Part{Shard: uint16(p.shard), Node: p.node, Upload: p.upload})
		for _, warning := range p.last.Warnings {
			all.Warnings = append(all.Warnings, fmt.Sprintf("shard %d: %s", p.shard, warning))
		}
	}
	return all, nil
}

// openPart calls a shard's nodes by name until one has a sound store. So the same node makes each backup,
// and the repository has most of its files. Nodes that lack copies of keyspaces come last.
func (s *Service) openPart(ctx context.Context, p *partCall, allowed snapshot.Tolerance) error {
	defer health.Await(ctx)()
	body, err := call.Encode(allowed)
	if err != nil {
		return err
	}
	replicas := slices.DeleteFunc(s.client.Replicas(p.shard), func(r call.Replica) bool { return r.Silent })
	unlisted := s.options.Unlisted
	slices.SortFunc(replicas, func(a, b call.Replica) int {
		return cmp.Or(cmp.Compare(unlisted(p.shard, a.Name), unlisted(p.shard, b.Name)), cmp.Compare(a.Name, b.Name))
	})
	var failed error
	for _, r := range replicas {
		heard, end := s.client.WhileHeardWithin(ctx, p.shard, r.Address, partSilentMax)
		stream, err := s.client.Open(heard, p.shard, r.Address, call.Request{Method: methodPart, Body: body})
		if err == nil {
			if _, err = stream.Receive(); err == nil {
				*p = partCall{shard: p.shard, node: r.Name, stream: stream, end: end}
				return nil
			}
			stream.Close()
		}
		end()
		failed = errors.Join(failed, fmt.Errorf("%s: %w", r.Name, err))
	}
	return cmp.Or(failed, errors.New("none of its nodes responds"))
}

// checkpoints is one try of steps 2 and 3. Again says that another try may succeed.
func (s *Service) checkpoints(ctx context.Context, parts []*partCall) (_ *backup.Shards, again bool, err error) {
	done, err := s.directory.Turn(ctx)
	if err != nil {
		return nil, false, err
	}
	defer done()
	keysMayMove, err := s.directory.KeyTurn(ctx, true)
	if err != nil {
		return nil, false, err
	}
	defer keysMayMove()
	ctx, cancel := context.WithTimeout(ctx, checkpointMax)
	defer cancel()
	term := s.member.Term()
	m := s.directory.Logged()
	deletions, _ := s.options.Deletions()
	at := Cut{m.Revision, deletions}
	if !slices.EqualFunc(m.Serving(), parts, func(n placement.Number, p *partCall) bool { return n == p.shard }) {
		return nil, false, errors.New("a shard has begun or ended during the backup")
	}
	release, err := s.holdTransactions(ctx, m)
	if err != nil {
		return nil, true, err
	}
	err = call.All(ctx, parts, func(ctx context.Context, p *partCall) error {
		_ = s.client.Bring(ctx, p.shard) // A node that lacks the map refuses.
		return p.lacks(p.step(ctx, partStep{At: &at}))
	})
	lapsed := release()
	if err == nil {
		err = s.options.Barrier(ctx)
	}
	if err == nil && (term == 0 || s.member.Term() != term) {
		err = errors.New("the leader of shard 1 has changed during the backup")
	}
	if err != nil {
		return nil, false, err
	}
	for _, p := range parts {
		if p.last.Refusal != "" {
			err = errors.Join(err, p.lacks(fmt.Errorf("%s: %s", p.node, p.last.Refusal)))
		}
	}
	err = cmp.Or(err, s.standsAt(at), lapsed)
	return &backup.Shards{Map: m.Encode(), Deletions: at.Deletions}, err != nil, err
}

// holdTransactions keeps transactions whole in the checkpoints that are taken under a map before release.
func (s *Service) holdTransactions(ctx context.Context, m *placement.Map) (release func() error, err error) {
	if len(m.Placed) == 0 { // All keys lie on the first shard.
		return func() error { return nil }, nil
	}
	return s.options.Hold(ctx, m.Serving())
}

// servePart takes and uploads this node's checkpoint, as the caller's frames say.
func (s *Service) servePart(ctx context.Context, c *call.Call) error {
	if s.options.To.Where == "" {
		return snapshot.ErrNoSharedPlace
	}
	allowed, err := call.JSON[snapshot.Tolerance](c.Body, nil)
	if err = cmp.Or(err, s.directory.Closed()); err != nil {
		return err
	}
	ctx, end := sleep.Until(ctx, s.options.Stopping, snapshot.ErrStopping)
	defer end()
	ctx, attempt := health.BeginJob(ctx, "backup of this shard", health.Long)
	defer attempt.End()
	if err := s.taker.Check(ctx, allowed); err != nil {
		return err
	}
	var taken snapshot.Taken
	defer func() { s.taker.Discard(taken.Name) }()
	for reply := (partReply{}); ; {
		if err := call.SendJSON(c.Send, reply); err != nil {
			return err
		}
		received := health.Await(ctx)
		step, err := call.JSON[partStep](c.Receive(ctx))
		received()
		switch {
		case err != nil:
			return err
		case step.At == nil:
			return s.uploadPart(ctx, c, taken)
		}
		s.taker.Discard(taken.Name)
		if taken, reply, err = s.checkpoint(ctx, *step.At, allowed); err != nil {
			return err
		}
	}
}

// checkpoint compares before and after: a restored store has no log that would finish a deletion.
func (s *Service) checkpoint(ctx context.Context, at Cut, allowed snapshot.Tolerance) (taken snapshot.Taken, r partReply, err error) {
	_ = s.member.CatchUp(ctx) // Take judges a failure.
	refusal := s.standsAt(at)
	if refusal == nil {
		taken, err = s.taker.Take(ctx, allowed, snapshot.OwnPrefix)
		refusal = s.standsAt(at)
	}
	if refusal != nil {
		r.Refusal = refusal.Error()
	}
	r.Warnings = taken.Warnings
	return taken, r, err
}

func (s *Service) uploadPart(ctx context.Context, c *call.Call, taken snapshot.Taken) error {
	if taken.Name == "" {
		return snapshot.ErrNotTaken
	}
	to, done, err := s.options.To.Open(true)
	if err != nil {
		return err
	}
	files := os.DirFS(s.taker.Path(taken.Name))
	uploaded, err := backup.Upload(ctx, files, to, backup.Options{Parallel: backup.JobParallel})
	if err = errors.Join(err, done()); err != nil {
		return err
	}
	return call.SendJSON(c.Reply, partReply{Uploaded: uploaded})
}
