package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/placement"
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
	methodBackup     = "backup"
	methodBackupPart = "backup.part"
	// momentMax is how long a backup repeats step 2, and momentPause lies between two tries.
	momentMax, momentPause = 2 * time.Minute, 2 * time.Second
	// checkpointMax bounds one try, once it has the turn.
	checkpointMax = time.Minute
	// partSilentMax is how long a backup waits for a node that misses its heartbeats.
	partSilentMax = 30 * time.Second
)

var (
	errNoBackupTo = errors.New("this server has no backup.to: set it, or name a place with varve backup --to=/mnt/backups")
	errShardsNeed = errors.New("a cluster with several shards needs backup.to on all its nodes: one bucket, or one shared folder")
	errOneShard   = errors.New("this node has only one shard of its cluster: set backup.to on all nodes, and run varve backup without --to")
)

// moment is what all checkpoints of a backup have in common.
type moment struct {
	Revision  uint64 `json:"revision"`
	Deletions uint64 `json:"deletions"`
}

// partStep is a frame to a node: it is to take a checkpoint at a moment, or without one to upload the last.
type partStep struct {
	At *moment `json:"at,omitempty"`
}

// partReply is a node's frame.
type partReply struct {
	Refusal  string          `json:"refusal,omitempty"` // why it has taken no checkpoint
	Warnings []string        `json:"warnings,omitempty"`
	Uploaded backup.Uploaded `json:"uploaded,omitzero"`
}

// backupReply is the end of a backup that another node has asked for.
type backupReply struct {
	Result backup.Result `json:"result"`
	Error  string        `json:"error,omitempty"`
	Again  bool          `json:"again,omitempty"` // a later request may succeed
}

// severalShards reports whether this node's store is not all of its cluster's data. A single node's is.
func (c *clustered) severalShards() bool {
	return c != nil && (c.Relays() || len(c.Shards().Newest().Serving()) > 1)
}

func (c *clustered) moment() moment {
	return moment{c.Shards().Logged().Revision, c.Replica().Deletions().Logged}
}

// stands returns nil if this replica is at a moment, and has no deletion to carry out.
func (c *clustered) stands(at moment) error {
	switch now := c.moment(); {
	case now.Revision != at.Revision:
		return errors.New("the map of shards changes")
	case now.Deletions != at.Deletions, c.Replica().Deletions().Busy:
		return errors.New("a deletion is under way")
	}
	return nil
}

// askLeader has the first shard's leader make a backup.
func (b *backups) askLeader(ctx context.Context, allowed tolerance) backupReply {
	body, _ := json.Marshal(allowed) // No field can fail.
	r, err := call.JSON[backupReply](b.cluster.Shards().Client.Leader(ctx, placement.First, call.Request{Method: methodBackup, Body: body}))
	if err != nil {
		return backupReply{Error: "back up: " + err.Error(), Again: true}
	}
	return r
}

func (b *backups) serveBackup(_ context.Context, c *call.Call) error {
	var allowed tolerance
	if err := json.Unmarshal(c.Body, &allowed); err != nil {
		return err
	}
	if b.job == nil {
		return c.ReplyJSON(backupReply{Error: "back up: " + errShardsNeed.Error()})
	}
	running, end := sleep.Until(context.Background(), b.stopping, errStopping)
	defer end()
	return c.ReplyJSON(b.backUp(running, allowed))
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
	frame, _ := json.Marshal(s) // No field can fail.
	err := p.stream.Send(frame)
	if err == nil {
		p.last, err = call.JSON[partReply](p.stream.Receive())
	}
	return err
}

func (p *partCall) upload(ctx context.Context) (backup.Uploaded, error) {
	err := p.step(ctx, partStep{})
	return p.last.Uploaded, err
}

func (p *partCall) lacks(err error) error {
	return fmt.Errorf("the backup lacks shard %d: %w", p.shard, err)
}

// onParts calls f for all parts at once.
func onParts(parts []*partCall, f func(*partCall) error) error {
	failures := make([]error, len(parts))
	var all sync.WaitGroup
	for i, p := range parts {
		all.Go(func() {
			if err := f(p); err != nil {
				failures[i] = p.lacks(err)
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

// takeShards takes steps 1 to 3.
func (b *backups) takeShards(ctx context.Context, allowed tolerance) (s backup.Snapshot, err error) {
	if err := b.cluster.Shards().Closed(); err != nil {
		return s, fmt.Errorf("%w: %w", errNoSnapshot, err)
	}
	var parts []*partCall
	for _, n := range b.cluster.Shards().Logged().Serving() {
		parts = append(parts, &partCall{shard: n})
	}
	s.Remove = func() error {
		return onParts(parts, func(p *partCall) error {
			if p.stream != nil {
				p.stream.Close()
				p.end()
			}
			return nil
		})
	}
	err = onParts(parts, func(p *partCall) error { return b.openPart(ctx, p, allowed) })
	for until, again := time.Now().Add(momentMax), err == nil; again; {
		s.Shards, again, err = b.checkpoints(ctx, parts)
		again = again && time.Now().Before(until) && sleep.For(ctx, momentPause)
	}
	if err != nil {
		return backup.Snapshot{}, errors.Join(fmt.Errorf("%w: %w", errNoSnapshot, err), s.Remove())
	}
	for _, p := range parts {
		s.Shards.Parts = append(s.Shards.Parts, backup.Part{Shard: uint16(p.shard), Node: p.node, Upload: p.upload})
		for _, warning := range p.last.Warnings {
			s.Warnings = append(s.Warnings, fmt.Sprintf("shard %d: %s", p.shard, warning))
		}
	}
	return s, nil
}

// openPart calls a shard's nodes by name until one has a sound store. So the same node makes each backup,
// and the repository has most of its files. Nodes that lack copies of keyspaces come last.
func (b *backups) openPart(ctx context.Context, p *partCall, allowed tolerance) error {
	client := b.cluster.Shards().Client
	body, _ := json.Marshal(allowed) // No field can fail.
	replicas := slices.DeleteFunc(client.Replicas(p.shard), func(r call.Replica) bool { return r.Silent })
	unlisted := b.cluster.node.health.copies.Load().Unlisted
	slices.SortFunc(replicas, func(a, b call.Replica) int {
		return cmp.Or(cmp.Compare(unlisted(p.shard, a.Name), unlisted(p.shard, b.Name)), cmp.Compare(a.Name, b.Name))
	})
	var failed error
	for _, r := range replicas {
		heard, end := b.whileHeard(ctx, p.shard, r.Name)
		stream, err := client.Open(heard, p.shard, r.Address, call.Request{Method: methodBackupPart, Body: body})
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

// whileHeard returns a context that ends when a node has missed its heartbeats for long.
func (b *backups) whileHeard(ctx context.Context, shard placement.Number, node string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		up := func(r call.Replica) bool { return r.Name == node && !r.Silent }
		for heard := time.Now(); sleep.For(ctx, momentPause); {
			if slices.ContainsFunc(b.cluster.Shards().Client.Replicas(shard), up) {
				heard = time.Now()
			} else if time.Since(heard) > partSilentMax {
				cancel(errors.New("the node has fallen silent"))
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// checkpoints is one try of steps 2 and 3. Again says that another try may succeed.
func (b *backups) checkpoints(ctx context.Context, parts []*partCall) (_ *backup.Shards, again bool, err error) {
	shards := b.cluster.Shards()
	done, err := shards.Turn(ctx)
	if err != nil {
		return nil, false, err
	}
	defer done()
	keysMayMove, err := shards.KeyTurn(ctx, true)
	if err != nil {
		return nil, false, err
	}
	defer keysMayMove()
	ctx, cancel := context.WithTimeout(ctx, checkpointMax)
	defer cancel()
	term := b.cluster.Term()
	m := shards.Logged()
	at := moment{m.Revision, b.cluster.Replica().Deletions().Logged}
	if !slices.EqualFunc(m.Serving(), parts, func(n placement.Number, p *partCall) bool { return n == p.shard }) {
		return nil, false, errors.New("a shard has begun or ended during the backup")
	}
	release, err := b.holdTransactions(ctx, m)
	if err != nil {
		return nil, true, err
	}
	err = onParts(parts, func(p *partCall) error {
		_ = shards.Client.Bring(ctx, p.shard) // A node that lacks the map refuses.
		return p.step(ctx, partStep{At: &at})
	})
	lapsed := release()
	if err == nil {
		err = b.cluster.Barrier(ctx, join.GroupSamples)
	}
	if err == nil && (term == 0 || b.cluster.Term() != term) {
		err = errors.New("the leader of shard 1 has changed during the backup")
	}
	if err != nil {
		return nil, false, err
	}
	err = cmp.Or(onParts(parts, func(p *partCall) error {
		if p.last.Refusal != "" {
			return fmt.Errorf("%s: %s", p.node, p.last.Refusal)
		}
		return nil
	}), b.cluster.stands(at), lapsed)
	return &backup.Shards{Map: m.Encode(), Deletions: at.Deletions}, err != nil, err
}

// servePart takes and uploads this node's checkpoint, as the caller's frames say.
func (b *backups) servePart(ctx context.Context, c *call.Call) error {
	var allowed tolerance
	if err := json.Unmarshal(c.Body, &allowed); err != nil {
		return err
	}
	ctx, end := sleep.Until(ctx, b.stopping, errStopping)
	defer end()
	if err := b.fit(ctx, allowed); err != nil {
		return err
	}
	var taken takenSnapshot
	defer func() { b.discard(taken) }()
	for reply := (partReply{}); ; {
		frame, _ := json.Marshal(reply) // No field can fail.
		if err := c.Send(frame); err != nil {
			return err
		}
		step, err := call.JSON[partStep](c.Receive(ctx))
		switch {
		case err != nil:
			return err
		case step.At == nil:
			return b.uploadPart(ctx, c, taken)
		}
		b.discard(taken)
		if taken, reply, err = b.checkpoint(ctx, *step.At, allowed); err != nil {
			return err
		}
	}
}

// fit returns nil if this node can give its shard's part.
func (b *backups) fit(ctx context.Context, allowed tolerance) error {
	if b.settings.To == "" {
		return errShardsNeed
	}
	if err := b.cluster.Shards().Closed(); err != nil {
		return err
	}
	if err := b.admin.verify(ctx); err != nil {
		return err
	}
	return cmp.Or(b.admin.checkAge(ctx, allowed.Stale, new(takenSnapshot)), b.admin.checkDamage(allowed.Damaged, new(takenSnapshot)))
}

// checkpoint compares before and after: a restored store has no log that would finish a deletion.
func (b *backups) checkpoint(ctx context.Context, at moment, allowed tolerance) (taken takenSnapshot, reply partReply, err error) {
	_ = b.cluster.CatchUp(ctx) // take judges a failure
	refusal := b.cluster.stands(at)
	if refusal == nil {
		taken, err = b.admin.take(ctx, allowed, ownPrefix)
		refusal = b.cluster.stands(at)
	}
	if refusal != nil {
		reply.Refusal = refusal.Error()
	}
	reply.Warnings = taken.Warnings
	return taken, reply, err
}

func (b *backups) discard(taken takenSnapshot) {
	if taken.Name != "" {
		b.loans.report(taken.Name, os.RemoveAll(filepath.Join(b.admin.folder, taken.Name)))
	}
}

func (b *backups) uploadPart(ctx context.Context, c *call.Call, taken takenSnapshot) error {
	if taken.Name == "" {
		return errNoSnapshot
	}
	to, done, err := b.settings.Location().Open(true)
	if err != nil {
		return err
	}
	files := os.DirFS(filepath.Join(b.admin.folder, taken.Name))
	uploaded, err := backup.Upload(ctx, files, to, backup.Options{Parallel: backup.JobParallel})
	if err = errors.Join(err, done()); err != nil {
		return err
	}
	return c.ReplyJSON(partReply{Uploaded: uploaded})
}
