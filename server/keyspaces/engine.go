package keyspaces

import (
	"context"
	"errors"
	"fmt"

	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv"
)

// attemptsMax bounds how often an operation finds that a policy has changed meanwhile.
const attemptsMax = 4

// Engine serves /kv/v1 from the memory keyspaces. It implements kvapi.Engine.
//
// The stored policies are the truth, and the Set follows them. Each operation compares the two
// under the Set's lock, so it never runs under a policy older than its start.
type Engine struct {
	service *Service
	version uint64 // of the last value written; guarded by the Set's lock
}

// NewEngine returns the Engine of s.
func NewEngine(s *Service) *Engine { return &Engine{service: s} }

// Get implements kvapi.Engine.
func (e *Engine) Get(ctx context.Context, in record.Keyspace, key []byte) (*record.Record, error) {
	results, err := e.run(ctx, []record.Operation{{Action: record.Read, Space: in, Key: key}})
	if failed, ok := errors.AsType[*record.OperationError](err); ok {
		err = failed.Err
	}
	if err != nil || len(results[0].Rows) == 0 {
		return nil, err
	}
	return &results[0].Rows[0].Record, nil
}

// WriteBatch implements kvapi.Engine.
func (e *Engine) WriteBatch(ctx context.Context, b *record.Batch) ([]record.Result, error) {
	return e.run(ctx, b.Operations())
}

// List implements kvapi.Engine.
func (e *Engine) List(ctx context.Context, r record.Range, visit func([]byte, record.Record) (bool, error)) (next []byte, err error) {
	t, err := e.loadedTerm(ctx)
	if err != nil {
		return nil, err
	}
	var page redisdb.Listing
	at := &target{name: r.Space.Name()}
	err = e.perform(ctx, t, &step{targets: []*target{at}, run: func() (err error) {
		page, err = at.db.List(r.Prefix, r.After, t.Set.Stamp())
		return err
	}})
	if err != nil {
		return nil, err
	}
	omit := r.Omitted
	if omit == nil {
		omit = func(int) {}
	}
	for i, row := range page.Rows {
		omit(row.Others)
		one, err := at.decode(row.Value)
		if err != nil {
			omit(1)
			continue // a damaged value costs its key; Get reports it
		}
		if more, err := visit(row.Key, one); err != nil {
			return nil, err
		} else if !more && i < len(page.Rows)-1 {
			return row.After, nil
		}
	}
	omit(page.Others)
	return page.Next, nil
}

// loadedTerm returns the term once its keys are loaded.
func (e *Engine) loadedTerm(ctx context.Context) (*Term, error) {
	t, err := e.term(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case <-t.Set.Loaded(): // else the page would load all keys under the lock
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: its keys are being loaded", kvapi.ErrUnavailable)
	}
	return t, nil
}

// step is work on some keyspaces, in one hold of the lock.
type step struct {
	targets []*target
	run     func() error
	writes  bool
}

// target is a keyspace that a step uses.
type target struct {
	name   string
	keys   [][]byte
	writes bool
	adds   int64 // bytes

	named  bool
	policy persist.Policy // of a named keyspace, as it is stored
	// These are valid in one hold of the lock.
	number int
	db     *redisdb.DB
}

// perform runs a step, after the waits that its keyspaces need, and returns when its outcome may be told.
func (e *Engine) perform(ctx context.Context, t *Term, s *step) error {
	var delay persist.Delay
	defer delay.Release()
	for attempts, mayWait := 0, true; ; {
		if err := e.readPolicies(t, s.targets); err != nil {
			return err
		}
		var stale *target
		var failure error
		ticket, err := t.Server.Do(func() {
			if stale = locate(t, s.targets); stale == nil && (!mayWait || !needsDisk(t.Set, s.targets, &delay)) {
				failure = s.run()
			}
		})
		switch {
		case err != nil:
			return e.notBegun(err)
		case stale != nil && attempts == attemptsMax, delay.Pending() && ctx.Err() != nil:
			return fmt.Errorf("%w: it changes, or waits for the disk", kvapi.ErrUnavailable)
		case stale != nil:
			attempts++
			if err := e.service.followPolicy(t, stale.name); err != nil {
				return e.notBegun(err)
			}
		case delay.Pending():
			mayWait = t.Set.Await(&delay)
		default:
			logged := t.Set.Wait(ticket)
			if logged != nil && t.Set.Undone(ticket) {
				return kv.ErrNotLeader
			}
			return e.conclude(logged, failure, s.writes)
		}
	}
}

func (e *Engine) term(ctx context.Context) (*Term, error) {
	t, err := e.service.Term(ctx)
	if errors.Is(err, ErrNotServing) {
		err = fmt.Errorf("%w: %s", kvapi.ErrUnavailable, err.Error())
	}
	return t, err
}

// readPolicies runs without the Set's lock, because the catalog waits while a policy is stored.
func (e *Engine) readPolicies(t *Term, targets []*target) error {
	for _, at := range targets {
		n, database := policy.Database(at.name)
		if at.number, at.named = n, !database; database {
			if n >= t.Set.Databases() {
				return fmt.Errorf("%w: there is no keyspace %s, since redis.databases is %d", record.ErrConflict, at.name, t.Set.Databases())
			}
			continue
		}
		var declared bool
		var err error
		if at.policy, declared, err = e.service.storedPolicy(at.name); err != nil {
			return err
		} else if !declared {
			return fmt.Errorf("%w: %s has just been deleted", kvapi.ErrUnavailable, at.name)
		}
	}
	return nil
}

// locate finds the databases of targets. It returns a target whose policy the Set does not have.
func locate(t *Term, targets []*target) (stale *target) {
	set := t.Set
	for _, at := range targets {
		if at.named {
			n, present, found := set.Find(at.name)
			if at.number = n; !found || present != at.policy {
				return at
			}
		} else if t.Server.Replicated(at.number) {
			return at
		}
		at.db = set.DB(at.number)
	}
	return nil
}

func needsDisk(set *persist.Set, targets []*target, delay *persist.Delay) bool {
	if !set.Overflows() {
		return false
	}
	for _, at := range targets {
		if at.writes {
			set.NeedRoom(delay, at.number)
		}
		for _, key := range at.keys {
			set.NeedKey(delay, at.number, key)
		}
	}
	return delay.Pending()
}

// notBegun explains why a step has not run.
func (e *Engine) notBegun(err error) error {
	switch {
	case errors.Is(err, kv.ErrClosed) && e.service.options.Member != nil:
		return kv.ErrNotLeader
	case errors.Is(err, kv.ErrClosed), errors.Is(err, redis.ErrBusy):
		return fmt.Errorf("%w: %s", kvapi.ErrUnavailable, err.Error())
	}
	return err
}

// conclude returns the outcome of a step that has run. If the log has failed, a write must not
// look as if it was not carried out: somebody would repeat it.
func (e *Engine) conclude(logged, failure error, writes bool) error {
	switch {
	case logged != nil && writes && failure == nil:
		return fmt.Errorf("%w: %s", kv.ErrUnconfirmed, logged.Error())
	case logged != nil:
		return e.notBegun(fmt.Errorf("%w: %s", kv.ErrClosed, logged.Error()))
	case errors.Is(failure, redisdb.ErrCursor):
		return fmt.Errorf("%w: %w", record.ErrConflict, failure)
	}
	return failure
}
