package keyspaces

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/space"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

// Options are what a Service gets from its node. All but Member have to be set.
type Options struct {
	config.Redis
	MemoryBytes int64          // for the keys of all databases
	Store       kv.Store       // this node's own
	Folder      string         // of the store
	Member      *member.Member // nil: the node is alone
	Gate        *auth.Gate
	Version     string
	Now         func() time.Time
	Random      func() uint64
	Log         *slog.Logger
	Registerer  prometheus.Registerer
}

// Service is a node's part in serving the memory keyspaces. Without a listener it only
// checkpoints the log that a cluster sends.
type Service struct {
	options  Options
	listener net.Listener // nil: redis.listen is not set
	counters space.Counters
	relayed  atomic.Int64 // connections
	term     atomic.Pointer[term]
	failure  atomic.Pointer[error] // why the last term did not begin

	// mu is held while a term begins or ends, and while policies change.
	mu       sync.Mutex
	policies []space.Policy
}

// Open takes the port. Clients wait until Run.
func Open(ctx context.Context, o Options) (*Service, error) {
	s := &Service{options: o}
	defer o.Registerer.MustRegister(newCollector(s)) // once the listener is set
	if !o.On() {
		return s, nil
	}
	if err := s.Reload(o.Redis); err != nil {
		return nil, err
	}
	var err error
	if s.listener, err = new(net.ListenConfig).Listen(ctx, "tcp", o.Listen); err != nil {
		return nil, fmt.Errorf("listen for Redis clients on %s: %w", o.Listen, err)
	}
	o.Log.Info("accepting Redis clients", "redis_address", s.Address(), "tls", o.Gate.TLS() != nil, "guarded", o.Gate.Guarded(), "max_memory", o.MemoryBytes)
	if !addrPort(s.listener.Addr()).Addr().IsLoopback() && !o.Gate.Guarded() {
		if o.ProtectedMode {
			o.Log.Warn("Redis clients of other machines are refused: add users to web.config.file, or set redis.protected-mode=false")
		} else {
			o.Log.Warn("Redis clients of other machines need no credentials: whoever reaches the port can read and write all keys")
		}
	}
	return s, nil
}

// Address returns the listener's address, or nothing if there is no listener.
func (s *Service) Address() string {
	if s.listener == nil {
		return ""
	}
	return s.listener.Addr().String()
}

// Run serves until ctx ends. It closes all connections and syncs the log before it returns.
func (s *Service) Run(ctx context.Context) error {
	if s.listener == nil && s.options.Member == nil {
		if err := RecoverTail(s.options.Store, s.options.Folder); err != nil {
			s.options.Log.Warn("last writes of Redis clients are not in the store yet", "error", err)
		}
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	if s.listener != nil {
		running.Go(func() { s.accept(ctx, s.listener, s.serveClient) })
		if m := s.options.Member; m != nil {
			running.Go(func() { s.accept(ctx, m.Relays(), s.serveRelayed) })
		}
	}
	s.runTerms(ctx)
	return nil
}

// Started returns once Run serves, has failed to, or leaves it to another node.
func (s *Service) Started(ctx context.Context) error {
	for s.listener != nil && s.term.Load() == nil && s.failure.Load() == nil {
		if m := s.options.Member; m != nil && (!m.Leads(join.GroupValues) || !m.Complete()) {
			break
		}
		if !pause(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// Reload takes over changed policies.
func (s *Service) Reload(c config.Redis) error {
	if !c.On() {
		return nil
	}
	policies, err := c.Policies()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Equal(policies, s.policies) {
		return nil // what CONFIG SET has changed stays
	}
	err = space.ValidatePolicies(policies, s.options.MemoryBytes)
	if err == nil {
		err = space.ValidateChange(s.policies, policies)
	}
	if t := s.term.Load(); t != nil && err == nil {
		t.set.Lock()
		err = t.set.SetPolicies(policies)
		t.set.Unlock()
	}
	if err != nil {
		return fmt.Errorf("redis.policies: %w", err)
	}
	s.policies = policies
	return nil
}

// Save brings all acknowledged writes into the store, before a snapshot of it is taken.
func (s *Service) Save() error {
	if t := s.term.Load(); t != nil && t.lead == nil {
		return t.set.Save()
	}
	return nil
}

// Close frees the port of a Service that has not run.
func (s *Service) Close() error {
	if s.listener == nil {
		return nil
	}
	if err := s.listener.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// pause waits for d, and reports whether ctx goes on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
