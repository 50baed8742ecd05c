package keyspaces

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/redis"
	"github.com/varve-db/varve/kv/space"
)

const (
	// leaderPoll is the interval at which a node checks who leads.
	leaderPoll = 25 * time.Millisecond
	// followerCheckpoint is the interval of checkpoints without a term. It bounds the log
	// that a new leader has to read.
	followerCheckpoint = 2 * time.Second
	// failurePause follows a term that could not begin.
	failurePause = time.Second
)

var errFollows = errors.New("this node does not serve the keyspaces now")

// term is a period in which this node has the keys in memory and answers commands.
type term struct {
	set    *space.Set
	server *redis.Server
	lead   *strong.Term // nil: the node is alone
	tail   tailFiles    // none in a cluster
}

// runTerms serves whenever this node may, and checkpoints in between. A failure of the
// keyspaces does not stop the node: it is logged, told to clients, and retried.
func (s *Service) runTerms(ctx context.Context) {
	checkpoints := time.NewTicker(followerCheckpoint)
	defer checkpoints.Stop()
	for wait := time.Duration(0); pause(ctx, wait); {
		wait = leaderPoll
		err := s.serveTerm(ctx)
		if errors.Is(err, errFollows) {
			select {
			case <-checkpoints.C:
				err = space.Checkpoint(ctx, s.options.Store, s.spaceOptions())
			default:
				continue
			}
		}
		if err == nil || ctx.Err() != nil {
			s.failure.Store(nil)
			continue
		}
		if wait = failurePause; s.failure.Swap(&err) == nil {
			s.options.Log.Error("memory keyspaces failed on this node and are retried", "error", err)
		}
	}
}

func (s *Service) spaceOptions() space.Options {
	o := &s.options
	return space.Options{MaxMemory: o.MemoryBytes, Counters: &s.counters, Now: o.Now, Random: o.Random, Log: o.Log}
}

func (s *Service) serveTerm(ctx context.Context) error {
	users := s.options.Gate.Revision()
	t, err := s.beginTerm(ctx)
	if err != nil {
		return err
	}
	s.options.Log.Info("serving the memory keyspaces")
	for pause(ctx, 4*leaderPoll) && t.set.Err() == nil && (t.lead == nil || t.lead.Current()) {
		if now := s.options.Gate.Revision(); now != users {
			users = now
			t.server.Reauthenticate()
		}
	}
	cause := t.set.Err()
	if errors.Is(cause, kv.ErrNotLeader) || errors.Is(cause, kv.ErrClosed) {
		cause = nil
	}
	s.term.Store(nil)
	t.set.Stop() // connections may wait for a majority that is gone
	t.server.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.options.Log.Info("no longer serving the memory keyspaces")
	err = t.set.Close()
	return errors.Join(cause, err, t.tail.close(err == nil))
}

func (s *Service) beginTerm(ctx context.Context) (t *term, err error) {
	if s.listener == nil {
		return nil, errFollows
	}
	t, o, options := &term{}, &s.options, s.spaceOptions()
	if o.Member != nil {
		if t.lead, err = o.Member.BeginTerm(ctx); err != nil {
			return nil, errFollows
		}
		options.Replicas = t.lead
	} else {
		if t.tail, err = openTail(o.Store, o.Folder); err != nil {
			return nil, err
		}
		options.TailFiles = [2]io.WriterAt{t.tail[0], t.tail[1]}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	options.Policies = s.policies
	if t.set, err = space.Open(o.Store, options); err != nil {
		return nil, errors.Join(err, t.tail.close(true))
	}
	t.server = redis.New(t.set, redis.Options{
		Authenticate: s.authenticate, ClientsMax: o.ClientsMax, SlowerThan: o.SlowerThan, ScriptTime: o.ScriptTime,
		Version: o.Version, Port: int(addrPort(s.listener.Addr()).Port()), Now: o.Now, Logger: o.Log, Registerer: o.Registerer,
	})
	s.failure.Store(nil)
	s.term.Store(t)
	return t, nil
}
