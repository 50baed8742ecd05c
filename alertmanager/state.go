package alertmanager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/alertmanager/nflog/nflogpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

// The calls by which the deputy copies the state of the first shard, and hands its own back.
var (
	methodCopy     = call.JSONMethod[int64, state]{Name: "alertmanager.copy", At: call.Leader}
	methodHandBack = call.JSONMethod[state, call.None]{Name: "alertmanager.hand-back", At: call.Leader}
)

// stateBytesMax bounds the rows of each kind in a state.
const stateBytesMax = 16 << 20

// state is the rows of all tenants, as shards send them to each other.
type state struct {
	Rows []namedRow `json:"rows"`
	// LeftOut counts the rows beyond stateBytesMax.
	LeftOut int `json:"leftOut,omitempty"`
	// News marks a copy. Same says that the caller has named that mark, and gets no rows.
	News int64 `json:"news,omitempty"`
	Same bool  `json:"same,omitempty"`
}

// namedRow names its tenant, because each shard has its own numbers.
type namedRow struct {
	Tenant string `json:"tenant"`
	Kind   byte   `json:"kind"`
	Value  []byte `json:"value"`
}

// ServeDeputy has a node of the first shard answer the other shards, unless closed fails. Number registers a tenant.
func (s *Service) ServeDeputy(to call.Registry, closed func() error, number func(tenant string) (series.TenantID, error)) {
	methodCopy.Serve(to, func(_ context.Context, known int64) (state, error) {
		if err := closed(); err != nil {
			return state{}, err
		}
		return s.copyUnless(known)
	})
	methodSilences.Serve(to, func(context.Context, call.None) ([][]byte, error) {
		if err := closed(); err != nil {
			return nil, err
		}
		return readSilences(s.store)
	})
	methodHandBack.Serve(to, func(_ context.Context, handed state) (call.None, error) {
		if err := closed(); err != nil {
			return call.None{}, err
		}
		return call.None{}, s.takeBack(handed, number)
	})
}

// copyUnless returns the rows, unless only refreshes have come since the copy with a mark. Zero is no mark.
func (s *Service) copyUnless(known int64) (state, error) {
	var news int64
	s.mu.Lock()
	if s.session != nil {
		news = s.session.journal.news.Load()
	}
	s.mu.Unlock()
	if news == known && known != 0 {
		return state{Same: true}, nil
	}
	all, err := s.readState(s.store)
	all.News = news
	return all, err
}

func (s *Service) readState(from kv.Reader) (all state, err error) {
	sizes := map[byte]int{}
	err = scanRows(from, s.options.Log, func(r row) error {
		sizes[r.kind] += len(r.value)
		if sizes[r.kind] > stateBytesMax {
			all.LeftOut++
		} else if name := s.options.TenantName(r.tenant); name != "" {
			all.Rows = append(all.Rows, namedRow{name, r.kind, bytes.Clone(r.value)})
		}
		return nil
	})
	return all, err
}

// decode returns the rows of known kinds. Each firing alert passes edit.
func (all state) decode(number func(string) (series.TenantID, error), edit func(*storedAlert)) (rows []row, _ error) {
	for _, named := range all.Rows {
		id, err := number(named.Tenant)
		if err != nil {
			return nil, err
		}
		r, err := decodeValue(id, named.Kind, named.Value)
		if err == nil && r.kind == kindAlert && !r.alert.Ended {
			edit(&r.alert)
			r.value, err = json.Marshal(r.alert)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if r.key != nil {
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// takeBack stores the newer rows of a deputy between two sessions. A firing alert comes as lapsed: it may have
// ended since, so it is not notified until its sender renews it.
func (s *Service) takeBack(handed state, number func(string) (series.TenantID, error)) error {
	now := time.Now()
	rows, err := handed.decode(number, func(a *storedAlert) {
		lifetime := max(a.EndsAt.Add(-heldFor).Sub(a.UpdatedAt), 0)
		a.EndsAt = now
		a.UpdatedAt = now.Add(-lifetime)
	})
	for i := 0; i < len(rows) && err == nil; i++ {
		err = rows[i].prolong(now.Add(s.options.Retention))
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endSessionLocked()
	var changes []*change
	for _, r := range slices.DeleteFunc(rows, func(r row) bool { return !s.isNews(r) }) {
		changes = append(changes, &change{key: string(r.key), value: r.value})
	}
	for len(changes) > 0 && err == nil {
		batch, _ := firstBatch(changes)
		changes = changes[len(batch.Ops()):]
		err = s.store.Apply(batch, kv.Sync)
	}
	return errors.Join(err, s.followTermLocked())
}

// prolong keeps a log entry with firing alerts until a time. The deputy does not repeat a lapsed alert, so the
// entry may have expired. Without the entry, the receiver would never get the resolution.
func (r *row) prolong(until time.Time) error {
	if r.kind != kindNotified {
		return nil
	}
	var e nflogpb.MeshEntry
	return r.edit(&e, func() {
		if len(e.Entry.FiringAlerts) > 0 {
			e.ExpiresAt, r.expires = timestamppb.New(until), until
		}
	})
}

// isNews reports whether a deputy's row replaces the stored one. A first shard that was cut off keeps alerts
// firing for lack of samples, so the end of an alert also replaces a later renewal.
func (s *Service) isNews(r row) bool {
	value, err := s.store.Get(r.key)
	if err != nil {
		return true
	}
	own, err := decodeRow(r.key, value)
	if r.alert.Ended && !own.alert.Ended && own.alert.StartsAt.Before(r.alert.EndsAt) {
		return true
	}
	return err != nil || r.updated.After(own.updated) || r.updated.Equal(own.updated) && r.expires.After(own.expires)
}
