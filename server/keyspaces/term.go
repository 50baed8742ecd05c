package keyspaces

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/repair/spans"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/listener"
)

const (
	// termCheck is how often a term looks for its own failure, and for changed users.
	termCheck = 250 * time.Millisecond
	// reauthenticateMax is how long a reload waits for the check of all clients, which a slow command can hold up.
	reauthenticateMax = 2 * time.Second
	// beginPause follows an attempt to begin a term that the log did not take.
	beginPause = 25 * time.Millisecond
	// followerCheckpoint is the interval of checkpoints without a term. It bounds the log
	// that a new leader has to read.
	followerCheckpoint = 2 * time.Second
	// failurePause follows a term that could not begin.
	failurePause = time.Second
)

var errFollows = errors.New("this node does not serve the keyspaces now")

// Term is a period in which this node has the keys in memory and answers commands. Its end
// closes Server, then Set.
type Term struct {
	Set    *persist.Set
	Server *redis.Server
	// TopicsDatabase is the number of the database that has the topics.
	TopicsDatabase int
	Began          time.Time

	lead *strong.Term  // nil: the node is alone
	rows *strong.Lease // nil: the node is alone
	tail tailFiles     // none in a cluster
	// undecided has the databases whose policy with regions may yet be stored. Service.declaring guards it.
	undecided map[int]bool
}

func (t *Term) goesOn() bool {
	return t.Set.Err() == nil && (t.lead == nil || t.lead.Current() && t.rows.Check(memorySpans...) == nil)
}

// memorySpans are the rows of the keyspaces.
var memorySpans = spans.Memory()

// checkpoint folds the log while this node has no term.
func (s *Service) checkpoint(ctx context.Context) error {
	store := s.options.Store
	if m := s.options.Member; m != nil {
		store = m.Rows().Lease()
	}
	return persist.Checkpoint(ctx, store, s.spaceOptions())
}

// runTerms serves whenever this node may, and checkpoints in between. A failure of the
// keyspaces does not stop the node: it is logged, told to clients, and retried.
func (s *Service) runTerms(ctx context.Context) {
	checkpoints := time.NewTicker(followerCheckpoint)
	defer checkpoints.Stop()
	defer s.counters.LastError.Watch(ctx, "keys in memory")()
	for ctx.Err() == nil {
		v := s.own.View()
		wanted := s.wanted
		err := s.serveTerm(ctx)
		if errors.Is(err, errFollows) {
			var again <-chan time.Time
			if sleep.Ended(s.wanted) {
				wanted = nil
				if v.Here {
					again = time.After(beginPause)
				}
			}
			select {
			case <-checkpoints.C:
				err = s.checkpoint(ctx)
				s.resume()
			case <-v.Changed:
				continue
			case <-wanted:
				continue
			case <-again:
				continue
			case <-ctx.Done():
				return
			}
		}
		if err == nil || ctx.Err() != nil {
			s.failure.Store(nil)
			continue
		}
		s.counters.LastError.Begin().Fail(err).End() // The begin, checkpoints and end of a term are steps of their own.
		if s.failure.Swap(&err) == nil {
			s.options.Log.Error("memory keyspaces failed on this node and are retried", "error", err)
		}
		sleep.For(ctx, failurePause)
	}
}

// watchTerm returns when the term is over. While this node hands over the lead it holds the
// clients, so that their last commands are answered before their connections end.
func (s *Service) watchTerm(ctx context.Context, t *Term, users auth.Revision) {
	check := time.NewTicker(termCheck)
	defer check.Stop()
	defer s.followUsers(t, users)()
	var resume func()
	for v := s.own.View(); ctx.Err() == nil && t.goesOn(); v = s.own.View() {
		switch {
		case !v.Here && resume == nil:
			resume = t.Server.Hold()
		case v.Here && resume != nil:
			resume()
			resume = nil
		}
		sleep.OnEither(ctx, v.Changed, check.C)
		s.options.Gate.Revision() // reads the web configuration again if it has changed
	}
}

// followUsers closes the connections that lose a right as a part of each reload. So a blocked or subscribed
// client gets nothing that is written after the reload. The term began with the users of a revision.
func (s *Service) followUsers(t *Term, users auth.Revision) (stop func()) {
	var checks sync.WaitGroup
	check := func() {
		done := make(chan struct{})
		checks.Go(func() {
			defer close(done)
			t.Server.Reauthenticate()
		})
		select {
		case <-done:
		case <-time.After(reauthenticateMax):
		}
	}
	unfollow := s.options.Gate.Follow(check)
	if s.options.Gate.Revision() != users {
		check()
	}
	return func() {
		unfollow()
		checks.Wait()
	}
}

func (s *Service) spaceOptions() persist.Options {
	o := &s.options
	return persist.Options{MaxMemory: o.MemoryBytes, OtherMemory: o.OtherBytes, Counters: &s.counters, Now: o.Now, Random: o.Random, Log: o.Log}
}

func (s *Service) serveTerm(ctx context.Context) error {
	users := s.options.Gate.Revision()
	t, err := s.beginTerm(ctx)
	if err != nil {
		return err
	}
	s.options.Log.Info("serving the memory keyspaces", "max_memory", s.options.MemoryBytes)
	var beside sync.WaitGroup
	period, end := context.WithCancel(ctx)
	s.cluster.runTerm(period, t, &beside)
	s.watchTerm(ctx, t, users)
	defer s.counters.LastError.Begin().End()
	end()
	cause := t.Set.Err()
	_, damaged := errors.AsType[*strong.DamagedError](cause)
	if errors.Is(cause, kv.ErrNotLeader) && !damaged || errors.Is(cause, kv.ErrClosed) {
		cause = nil
	}
	s.term.Store(nil)
	t.Set.Stop() // connections may wait for a majority that is gone
	t.Server.Close()
	beside.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.options.Log.Info("no longer serving the memory keyspaces")
	err = t.Set.Close()
	return errors.Join(cause, err, t.tail.close(err == nil))
}

func (s *Service) beginTerm(ctx context.Context) (t *Term, err error) {
	if !sleep.Ended(s.wanted) || !s.own.View().Here {
		return nil, errFollows
	}
	defer s.counters.LastError.Begin().End()
	t, o, options := &Term{Began: s.options.Now(), undecided: map[int]bool{}}, &s.options, s.spaceOptions()
	options.Rest = s.rest
	store := o.Store
	if o.Member != nil {
		if t.lead, err = o.Member.BeginTerm(ctx); err != nil {
			return nil, errFollows
		}
		if err := o.Settle(); err != nil {
			return nil, err
		}
		options.Replicas = t.lead
		t.rows = o.Member.Rows().Lease()
		store = t.rows
	} else {
		if t.tail, err = openTail(o.Store, o.Folder); err != nil {
			return nil, err
		}
		options.TailFiles = [2]io.WriterAt{t.tail[0], t.tail[1]}
	}
	s.declaring.Lock()
	defer s.declaring.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	options.Policies = s.policies
	if last := len(s.policies) - 1; s.cluster != nil {
		options.Policies = s.policies[:last]
		options.Cluster = &s.policies[last]
	}
	t.TopicsDatabase = s.TopicsDatabase()
	if options.Named, err = s.storedPolicies(); err == nil {
		t.Set, err = persist.Open(store, options)
	}
	if err != nil {
		return nil, errors.Join(err, t.tail.close(true))
	}
	t.Server = redis.New(t.Set, redis.Options{
		Authenticate: s.authenticate, ClientsMax: o.ClientsMax, SlowerThan: o.SlowerThan, ScriptTime: o.ScriptTime,
		Version: o.Version, Port: s.portNumber(), Now: o.Now, Logger: o.Log, Registerer: o.Registerer,
		Rates: o.Declared.Rates, Memory: o.Requests, Cluster: s.cluster.door(),
		MayKeep: o.Declared.MayKeep, KnowsUser: o.Gate.Knows, Confirming: o.Member.Confirming, ReadOnly: o.Declared.ReadOnly,
		Withheld:   func(n int) error { return s.recall.Refusal(persist.Name(n)) },
		Replicated: func(r *crdt.Request) ([][]byte, error) { return s.runCommands(ctx, t, r) },
	})
	for n := range t.Set.Databases() {
		_ = s.followDatabaseLocked(t, n) // The Server is open, and no script runs.
	}
	s.failure.Store(nil)
	s.term.Store(t)
	return t, nil
}

func (s *Service) portNumber() int {
	if s.port == nil {
		return 0
	}
	return int(listener.AddrPort(s.port.Listener().Addr()).Port())
}
