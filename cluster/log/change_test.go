package log

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// syncedStore knows what a power loss would leave of a store.
type syncedStore struct {
	kv.Store
	durable *memkv.Store
}

func (s *syncedStore) Apply(b *kv.Batch, d kv.Durability) error {
	if err := s.Store.Apply(b, d); err != nil || d == kv.NoSync {
		return err
	}
	rows, err := s.Scan(nil, nil)
	if err != nil {
		return err
	}
	var all kv.Batch
	for ok := rows.SeekGE(nil); ok; ok = rows.Next() {
		all.Set(slices.Clone(rows.Key()), slices.Clone(rows.Value()))
	}
	s.durable = memkv.New(memkv.Options{})
	return errors.Join(rows.Close(), s.durable.Apply(&all, kv.Sync))
}

func TestAReplacementOutlastsAPowerLoss(t *testing.T) {
	s := &stepped{T: t}
	leader := s.elect("2")
	options := &s.groups[2].host.options
	store := &syncedStore{Store: options.Store}
	options.Store = store
	s.must(leader.raw.ProposeConfChange(confChange([]Member{{ID: 3, Role: Gone}, {ID: 4, Role: Voter}})))
	s.run(time.Second)

	s.groups[1] = nil
	options.Store = store.durable
	g := s.restart(2)
	s.run(time.Second)
	if m := g.members; !slices.Equal(m.Voters, []uint64{1, 2, 4}) || len(m.Outgoing) > 0 {
		t.Errorf("an election needs a majority of %v and of %v", m.Voters, m.Outgoing)
	}
}
