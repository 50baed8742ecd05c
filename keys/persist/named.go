package persist

import (
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/keys/persist/journal"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/rows"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	// NamedMax bounds the named keyspaces of a Set.
	NamedMax = 256
	// relogBytesMax bounds a keyspace that becomes durable: all its keys are logged in one hold.
	relogBytesMax = 64 << 20
	// clusterKeyspace is the name under which the Redis Cluster database is stored. No user can declare it.
	clusterKeyspace = ""
)

// location says where the rows of a keyspace lie: under its id or, with namedID, its name.
type location struct {
	id   uint32
	name string
}

func (l location) prefix() []byte {
	if l.id == namedID {
		return keyspace.AppendString(rowPrefix(l.id), l.name)
	}
	return rowPrefix(l.id)
}

func (l location) newFold() *rows.Fold {
	if l.id == namedID {
		return rows.NewOrderedFold(l.prefix())
	}
	return rows.NewFold(l.prefix())
}

// Find returns the number under which a named keyspace is a database until Unlock, and the
// policy that it was declared with. It needs the lock.
func (s *Set) Find(name string) (n int, p Policy, found bool) {
	i := s.indexLocked(name)
	if i < 0 || s.databases[i].removedAt != 0 {
		return 0, p, false
	}
	return i + Internal, s.databases[i].policy, true
}

// KeyCount returns the number of keys of a named keyspace, declared or not. It needs the lock.
func (s *Set) KeyCount(name string) (int64, error) {
	if i := s.indexLocked(name); i >= 0 {
		return s.databases[i].db.Stats().Keys, nil
	}
	var damage error
	count, err := s.newSource(location{namedID, name}).KeyCount(func(err error) { damage = err })
	return count, errors.Join(err, damage)
}

func (s *Set) indexLocked(name string) int {
	s.hold.named = true
	return slices.IndexFunc(s.databases, func(d *database) bool { return d.id == namedID && d.name == name })
}

func (s *Set) named() []*database { return s.databases[1+s.Databases():] }

// CheckDeclaration returns why a named keyspace cannot have a policy now. It needs the lock.
func (s *Set) CheckDeclaration(name string, p Policy) error {
	if err := p.Validate(); err != nil {
		return err
	}
	left, count := s.options.MaxMemory, 0
	for _, d := range s.limited() {
		if d.id != namedID || d.name != name && d.removedAt == 0 {
			left -= d.policy.MaxMemory
			count++
		}
	}
	if count-s.Databases() >= NamedMax {
		return fmt.Errorf("%d keyspaces have engine memory, which is the limit", NamedMax)
	}
	if s.options.MaxMemory > 0 && p.MaxMemory > max(left, 0) {
		return fmt.Errorf("max_memory of %d bytes exceeds the %d that are left of redis.max-memory", p.MaxMemory, max(left, 0))
	}
	n, old, found := s.Find(name)
	switch {
	case !found || (old.Durability == None) == (p.Durability == None):
	case p.Durability == None && !s.database(n).db.Loaded():
		return fmt.Errorf("durability none needs all keys in memory, and they are still being loaded: try again")
	case p.Durability == None && !s.database(n).db.InMemory():
		return fmt.Errorf("durability none needs all keys in memory, and some are on disk only: turn overflow off first")
	case old.Durability == None && s.database(n).db.Stats().UsedBytes > relogBytesMax:
		return fmt.Errorf("durability changes from none only while the keys use at most %d MiB: export and import them", relogBytesMax>>20)
	}
	return nil
}

// Declare creates a named keyspace on its stored keys, or changes its policy. It obeys a policy
// that CheckDeclaration would refuse as well as it can. It needs the lock.
func (s *Set) Declare(name string, p Policy) error {
	if err := p.Validate(); err != nil {
		return err
	}
	i := s.indexLocked(name)
	if i < 0 {
		d, err := s.newDatabase(location{namedID, name}, p)
		if err != nil {
			return fmt.Errorf("open keyspace %s: %w", name, err)
		}
		i, s.databases = len(s.databases), append(s.databases, d)
	}
	d := s.databases[i]
	if logged := p.Durability != None; logged != (d.policy.Durability != None) {
		if err := d.db.LoadEverything(); err != nil { // keys may have been dropped since the check
			return fmt.Errorf("load keyspace %s: %w", name, err)
		}
		d.db.SetLogged(logged)
		s.RequireSync()
	}
	d.removedAt = 0
	d.setPolicy(p)
	s.divideMemoryLocked()
	return nil
}

// Remove deletes a named keyspace with its stored keys. The Ticket waits for an fsync. It needs
// the lock.
func (s *Set) Remove(name string) error {
	if n, _, found := s.Find(name); found {
		s.database(n).db.Flush()
	}
	// It stays a database until the checkpoint: one that is declared anew must not see the rows.
	if err := s.Declare(name, Policy{Durability: None}); err != nil {
		return err
	}
	d := s.databases[s.indexLocked(name)]
	d.db.SetLogged(false)
	d.removedAt = s.hold.appended + 1
	s.RequireSync()
	s.wantCheckpoint(d.removedAt)
	return nil
}

// forgetRemovedLocked frees the keyspaces whose removal the rows have.
func (s *Set) forgetRemovedLocked(checkpointed journal.Position) {
	s.databases = slices.DeleteFunc(s.databases, func(d *database) bool {
		gone := d.removedAt != 0 && d.removedAt <= checkpointed
		if gone {
			d.db.Close()
		}
		return gone
	})
}

// newDatabase creates a database on top of its rows.
func (s *Set) newDatabase(at location, p Policy) (*database, error) {
	o := &s.options
	d := &database{location: at, policy: p, source: s.newSource(at)}
	listed := at.id == namedID && at.name != clusterKeyspace
	d.db = redisdb.New(redisdb.Options{
		HashSeed: o.Random(), NoEffects: p.Durability == None, Ordered: listed, Damaged: o.damaged,
		LargeElements: o.largeElements,
	})
	if p.Durability == None {
		return d, nil
	}
	if err := d.db.Attach(d.source, p.Overflow); err != nil {
		d.db.Close()
		return nil, err
	}
	return d, nil
}
