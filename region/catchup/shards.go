package catchup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/status"
)

// Question is what one node of a region asks a shard's leader. Op says which other fields count.
type Question struct {
	Op        string     `json:"op"`
	Peer      string     `json:"peer,omitempty"`
	Tenants   []string   `json:"tenants,omitempty"`
	After     int64      `json:"after,omitempty"`
	Until     int64      `json:"until,omitempty"`
	Mark      *mark      `json:"mark,omitempty"`
	Deletions []deletion `json:"deletions,omitempty"`
	Schedules []Schedule `json:"schedules,omitempty"`
	Waiter    *waiter    `json:"waiter,omitempty"`
}

// The questions. The last four go to the first shard.
const (
	opMark     = "mark"     // the mark of Peer, which Mark replaces if it is set
	opWritten  = "written"  // the spans that Tenants have written since After
	opStored   = "stored"   // one span of each of Tenants: all from before the queue for Peer, or from before After
	opRequeue  = "requeue"  // puts back what Deletions spare in the queue for Peer
	opRecorded = "recorded" // the metrics that the rules of Tenants record
	opDrained  = "drained"  // whether the queue for Peer has sent all that one tenant has logged from After to Until
	opFlush    = "flush"    // delivers the queue for Peer
	opAwait    = "await"    // the wait or the doubts of Waiter
	opRuns     = "runs"     // adds Schedules to the pedigree of one tenant
	opDigest   = "digest"   // Service.Digest of Peer and each of Tenants
	opGaps     = "gaps"     // the wait of AwaitCopies for one tenant
)

// Reply is the reply to a Question.
type Reply struct {
	Mark     *mark          `json:"mark,omitempty"`
	Restored bool           `json:"restored,omitempty"` // Another store has written Mark.
	Spans    []span         `json:"spans,omitempty"`
	Names    []string       `json:"names,omitempty"`
	Drained  bool           `json:"drained,omitempty"`
	Breaks   forward.Breaks `json:"breaks,omitzero"`
	Lags     []gap.Gap      `json:"lags,omitempty"`

	Schedules []Schedule        `json:"schedules,omitempty"`
	Groups    []status.Schedule `json:"groups,omitempty"`
}

// Answer answers a question. This node has to lead its shard.
func (s *Service) Answer(ctx context.Context, q Question) (r Reply, err error) {
	if q.Op == opMark && len(q.Deletions) > 0 { // Release 0.9.0 asks for a requeue so.
		q.Op = opRequeue
	}
	if err := q.check(); err != nil {
		return r, err
	}
	switch q.Op {
	case opAwait:
		return s.answerWaiter(ctx, q.Waiter)
	case opRuns, opDigest, opGaps:
		t, err := s.leading(ctx)
		if err != nil {
			return r, err
		}
		return t.answerAsFirst(ctx, q)
	}
	if err := s.o.Group.Barrier(ctx); err != nil {
		return r, err
	}
	switch q.Op {
	case opRequeue:
		return s.requeue(ctx, q)
	case opMark:
		return s.answerMark(q)
	case opDrained:
		return s.answerDrained(ctx, q)
	case opFlush:
		return s.answerFlush(ctx, q.Peer, false)
	case opStored:
		return s.answerStored(ctx, q)
	}
	for _, tenant := range q.Tenants {
		if err := s.answerTenant(q, tenant, &r); err != nil {
			return r, err
		}
	}
	return r, nil
}

// check refuses a question that lacks the fields which its answer relies on.
func (q *Question) check() error {
	switch q.Op {
	case opRequeue, opDrained, opRuns, opGaps:
		if len(q.Tenants) != 1 {
			return fmt.Errorf("the question %q names %d tenants, and needs one", q.Op, len(q.Tenants))
		}
	case opAwait:
		if q.Waiter == nil {
			return fmt.Errorf("the question %q names no waiter", q.Op)
		}
	}
	return nil
}

// answerAsFirst answers the questions that need the state of the first shard's leader.
func (t *term) answerAsFirst(ctx context.Context, q Question) (r Reply, err error) {
	switch q.Op {
	case opGaps:
		return r, t.awaitAppends(ctx, q.Tenants[0])
	case opRuns:
		return r, t.learn(q.Tenants[0], running(q.Schedules, t.o.Now().UnixMilli())...)
	}
	return t.answerDigest(ctx, q)
}

func (t *term) answerDigest(ctx context.Context, q Question) (r Reply, err error) {
	if err := t.precedeSamples(ctx, q.Peer, q.Tenants); err != nil {
		return r, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, tenant := range q.Tenants {
		d := t.digestLocked(q.Peer, tenant)
		if d.UnderWay {
			return r, errUnderWay
		}
		r.Names = append(r.Names, d.Sum)
	}
	return r, nil
}

// KeepMarks comes before Recover on a folder that has moved after a clean stop. Former is its StoreID before the move.
// Its marks stay valid. If the original has run on, a peer's echo shows that, as it does for the snapshot of a disk.
func (s *Service) KeepMarks(former string) {
	for _, peer := range s.o.Link.Peers() {
		m, err := readRow[mark](s.o.Rows, rowKey(kindMark, peer))
		if m != nil && m.Store == former {
			_, err = s.answerMark(Question{Peer: peer, Mark: m})
		}
		if err != nil {
			s.o.Log.Warn("the moved data folder counts as restored", "peer", peer, "err", err)
		}
	}
}

func (s *Service) answerMark(q Question) (r Reply, err error) {
	defer hold(s.marking)()
	key := rowKey(kindMark, q.Peer)
	if r.Mark, err = readRow[mark](s.o.Rows, key); r.Mark != nil {
		r.Restored = r.Mark.Store != s.o.Shard.StoreID()
	}
	if q.Mark == nil {
		return r, err
	}
	m := *q.Mark
	m.Store = s.o.Shard.StoreID()
	if r.Mark != nil && !r.Restored { // The late question of a former leader must not look like a restore.
		m.Have = max(m.Have, r.Mark.Have)
	}
	return Reply{}, writeRow(s.o.Rows, key, m)
}

// answerStored reads the log first, since a flush may come between.
func (s *Service) answerStored(ctx context.Context, q Question) (r Reply, err error) {
	logged := map[string][]span{}
	err = s.o.Queues().Unqueued(ctx, q.Peer, s.o.Unflushed(), q.After, func(tenant string, oldest, newest int64) {
		logged[tenant] = []span{hull(hull(logged[tenant]...), span{oldest, newest})}
	})
	for _, tenant := range q.Tenants {
		stored, failure := s.o.Shard.StoredSpan(tenant)
		r.Spans = append(r.Spans, hull(hull(logged[tenant]...), span{stored.Min, stored.Max}))
		err = errors.Join(err, failure)
	}
	return r, err
}

func (s *Service) answerTenant(q Question, tenant string, r *Reply) error {
	switch q.Op {
	case opWritten:
		all, err := s.o.Shard.WrittenSince(tenant, q.After)
		for _, written := range all {
			r.Spans = append(r.Spans, span{written.Min, written.Max})
		}
		r.Spans = union(r.Spans)
		return err
	case opRecorded:
		all, err := s.o.Shard.Schedules(tenant)
		stored, unread := s.timetable(tenant)
		for _, f := range stored {
			r.Schedules = append(r.Schedules, f.Schedule)
		}
		for _, one := range all {
			if !one.Elsewhere {
				r.Names = append(r.Names, one.Metrics...)
				r.Schedules = append(r.Schedules, Schedule{one.Every, one.Phase, one.Metrics})
			}
		}
		r.Groups = append(r.Groups, all...)
		lost, unmarked := s.marksShowLoss()
		r.Restored = lost
		return errors.Join(err, unread, unmarked)
	}
	return fmt.Errorf("this version does not know the question %q", q.Op)
}

func (s *Service) shards() (own placement.Number, others []placement.Number, ended int) {
	if s.o.Cluster == nil {
		return placement.First, nil, 0
	}
	own, m := s.o.Cluster.Shards()
	for _, shard := range m.Shards {
		if shard.State == placement.Ended {
			ended++
		}
	}
	return own, slices.DeleteFunc(m.Serving(), func(n placement.Number) bool { return n == own }), ended
}

// givenUp returns the shards that have ended without their history.
func (s *Service) givenUp() (lost []placement.Number) {
	if s.o.Cluster == nil {
		return nil
	}
	_, m := s.o.Cluster.Shards()
	for _, shard := range m.Shards {
		if shard.Lost {
			lost = append(lost, shard.Number)
		}
	}
	return lost
}

// restoresShard reports whether a shard is returning from a backup.
func (s *Service) restoresShard() bool {
	if s.o.Cluster == nil {
		return false
	}
	_, m := s.o.Cluster.Shards()
	return slices.ContainsFunc(m.Shards, func(shard placement.Shard) bool { return shard.Restore != "" })
}

// askFirst asks the first shard's leader, from any node.
func (s *Service) askFirst(ctx context.Context, q Question) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	if s.o.Cluster == nil || s.term.Load() != nil {
		return s.Answer(ctx, q)
	}
	return s.o.Cluster.Ask(ctx, placement.First, q)
}

// askShards asks some other shards at once, and then the first one, whose reply comes first.
func (t *term) askShards(ctx context.Context, others []placement.Number, q Question) ([]Reply, error) {
	limit := callMax
	if len(q.Deletions) > 0 {
		limit = requeueMax
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	replies, err := call.Replies(call.Each(ctx, others, func(ctx context.Context, shard placement.Number) (Reply, error) {
		reply, err := t.o.Cluster.Ask(ctx, shard, q)
		if err != nil {
			err = fmt.Errorf("shard %d of %s: %s", shard, t.o.Link.Name(), err.Error())
		}
		return reply, err
	}))
	replies = slices.Insert(replies, 0, Reply{})
	if err == nil {
		replies[0], err = t.Answer(ctx, q)
	}
	return replies, err
}

func (t *term) askAll(ctx context.Context, q Question) ([]Reply, error) {
	_, others, _ := t.shards()
	return t.askShards(ctx, others, q)
}
