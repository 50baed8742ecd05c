package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/tenant"
)

var methodStanding = call.JSONMethod[call.None, standing]{Name: "standing", At: call.Leader}

// strangersWait is how long a first shard waits for others, if all that it knows have ended. Only they know its address.
const strangersWait = 15 * time.Second

// standing is what a shard has of the first shard's decisions.
type standing struct {
	Map       json.RawMessage `json:"map"`
	Deletions uint64          `json:"deletions"`
	// Tenants are those of a further shard.
	Tenants []string `json:"tenants,omitempty"`
	// Archive is the revision of the catalog.
	Archive uint64 `json:"archive,omitempty"`

	revision  uint64 // of Map
	unchecked bool   // of a goal: the first shard has not answered
}

func (m *Member) serveStanding(ctx context.Context, _ call.None) (standing, error) {
	if err := m.Barrier(ctx, join.GroupSamples); err != nil {
		return standing{}, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	s := standing{Map: m.shards.Newest().Encode(), Deletions: m.samples.Deletions().Logged, Archive: m.catalog.Snapshot().Revision}
	if known := m.shards.tenants; known != nil && !m.InFirstShard() {
		s.Tenants = known.Names()
	}
	return s, nil
}

// ReturnTenants names the shard's tenants. It comes before Run.
func (s *Shards) ReturnTenants(known *tenant.Registry) { s.tenants = known }

// adoptTenants registers those that a first shard of the past lacks. Reads of all tenants go by its list.
func (m *Member) adoptTenants(names []string) (err error) {
	for i := 0; i < len(names) && err == nil && m.shards.tenants != nil; i++ {
		_, err = m.shards.tenants.Adopt(names[i])
	}
	return err
}

// adoptArchive takes the archived days that a first shard of the past lacks. The other shard has dropped them.
func (m *Member) adoptArchive(ctx context.Context, shard placement.Number, s standing) error {
	if s.Archive <= m.catalog.Snapshot().Revision || m.shards.TakeArchive == nil {
		return nil
	}
	return m.shards.TakeArchive(ctx, shard)
}

// regain takes one step for a first shard that was reset or restored; see directory.Unsure. This node has
// to lead it. The job of the deletions fetches those that it lacks.
func (m *Member) regain(ctx context.Context) error {
	if err := m.Barrier(ctx, join.GroupSamples); err != nil {
		return err
	}
	logged := m.shards.Logged()
	settled := call.Each(ctx, logged.Shards, func(ctx context.Context, s placement.Shard) (bool, error) {
		unasked := s.Number == placement.First || s.State == placement.Ended || s.Restore != ""
		return unasked || len(s.Nodes) > 0 && m.hasAllOf(ctx, s.Number), nil
	})
	if newest := m.shards.Newest(); newest.Revision > logged.Revision {
		m.options.Log.Info("shard 1 adopts a newer map from another shard", "revision", newest.Revision, "own_revision", logged.Revision)
		return m.shards.Regain(ctx)
	}
	if m.shards.regaining.IsZero() {
		m.shards.regaining = m.options.Now()
	}
	if len(logged.Serving()) == 1 && len(logged.Shards) > 1 && m.options.Now().Sub(m.shards.regaining) < strangersWait {
		return errors.New("shards that were formed after its map may yet report")
	}
	var awaited []placement.Number
	for i := range settled {
		if !settled[i].Reply {
			awaited = append(awaited, logged.Shards[i].Number)
		}
	}
	m.shards.Await(logged, awaited)
	return nil
}

// hasAllOf hears a shard's map, and reports whether this node has carried out its deletions and knows its tenants and pieces.
func (m *Member) hasAllOf(ctx context.Context, shard placement.Number) bool {
	s, err := m.standingOf(ctx, shard)
	if err != nil || s.Deletions > m.samples.Deletions().Done {
		return false
	}
	if err := m.adoptTenants(s.Tenants); err != nil {
		return false
	}
	return m.adoptArchive(ctx, shard, s) == nil
}

// standingOf asks a shard, and hears its map.
func (m *Member) standingOf(ctx context.Context, shard placement.Number) (standing, error) {
	s, err := methodStanding.Ask(ctx, m.shards.Client.Leader, shard, call.None{})
	if err != nil {
		return standing{}, err
	}
	theirs, err := placement.Decode(s.Map)
	if err != nil {
		return standing{}, err
	}
	m.shards.Hear(theirs)
	s.revision = theirs.Revision
	return s, nil
}
