package ha

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	// A home renews the row of a pair that writes every renewEvery. A new pair of the same tenant removes
	// the rows that were not renewed for expireAfter.
	renewEvery, expireAfter = time.Hour, 24 * time.Hour
)

var errTooManyPairs error = &call.Error{Code: "too-many-pairs", Text: "the tenant has too many HA pairs"}

// row is the election of a pair, in JSON under H | tenant string | pair string. Times are milliseconds
// since 1970. The zero row is that of a pair without one.
type row struct {
	Replica  string `json:"replica"`
	Previous string `json:"previous,omitempty"`
	Since    int64  `json:"since"`
	Switches int64  `json:"switches"`
	Last     int64  `json:"last"` // No earlier replica has a later sample.
	Renewed  int64  `json:"renewed"`
	// Filled bounds the samples that a standby has added after the elected replica's last one of a series.
	Filled int64 `json:"filled,omitempty"`
	// Proven says that the pair's labels are certainly a sender's. Guessed says that they were in doubt at first.
	Proven  bool `json:"proven,omitempty"`
	Guessed bool `json:"guessed,omitempty"`
	// Leases are the buffers of the pair's homes, and those that were lost.
	Leases []lease `json:"buffers,omitempty"`
}

// same reports whether two rows are of one election.
func (r row) same(other row) bool {
	return r.Replica == other.Replica && r.Previous == other.Previous && r.Since == other.Since &&
		r.Switches == other.Switches && r.Last == other.Last
}

// began returns when the pair was first elected, or 0 after a switch.
func (r row) began() int64 {
	if r.Previous != "" {
		return 0
	}
	return r.Since
}

// change asks for the row of a pair, and first for To in its place if it is From. With Lease, only the row's Leases change.
type change struct {
	key
	From  row
	To    *row
	Lease *leasing `json:",omitempty"`
}

func tenantPrefix(name string) []byte { return keyspace.AppendString([]byte{keyspace.Elections}, name) }

func (k key) rowKey() []byte { return keyspace.AppendString(tenantPrefix(k.Tenant), k.Pair) }

func decodeRow(k, value []byte) (pair key, r row, err error) {
	name, rest, err := keyspace.CutString(k[1:])
	if err != nil {
		return pair, r, err
	}
	labels, rest, err := keyspace.CutString(rest)
	if err != nil {
		return pair, r, err
	}
	if err := json.Unmarshal(value, &r); err != nil || r.Replica == "" || len(rest) > 0 {
		return pair, row{}, fmt.Errorf("%w: the election of the HA pair %s cannot be read", kv.ErrCorrupt, labels)
	}
	return key{string(name), string(labels)}, r, nil
}

// CheckRow returns why a row of the family cannot be read, or nil.
func CheckRow(k, value []byte) error {
	_, _, err := decodeRow(k, value)
	return err
}

// changeRow carries out a change at the first shard's leader, and returns the row that is stored then.
func (t *Tracker) changeRow(ctx context.Context, c change) (stored row, err error) {
	found := t.judgeEnded(ctx, c)
	if err := takeTurn(ctx, t.turns.rows, "the elections of HA pairs"); err != nil {
		return stored, err
	}
	defer func() { <-t.turns.rows }()
	term := t.options.Group.View().OwnTerm()
	if err := t.options.Group.Barrier(ctx); err != nil {
		return stored, err
	}
	k := c.rowKey()
	if stored, err = t.readRow(k); err != nil {
		return stored, err
	}
	var b kv.Batch
	if c.Lease != nil && stored.Replica != "" {
		before := stored.Leases
		stored.Leases = slices.DeleteFunc(c.Lease.apply(before), func(l lease) bool { return found[l] == unbroken })
		if err := t.listLost(ctx, c.key, stored.Leases, found); err != nil {
			return stored, err
		}
		if slices.Equal(stored.Leases, before) {
			return stored, nil
		}
		return stored, t.writeRow(&b, k, stored, term)
	}
	if c.To == nil || !stored.same(c.From) {
		return stored, nil
	}
	if stored.Replica == "" {
		if err := t.makeRoom(c.Tenant, t.rank(c.Pair, *c.To), &b); err != nil {
			return stored, err
		}
	}
	before := stored
	stored = *c.To
	stored.Filled = max(before.Filled, stored.Filled)
	stored.Proven = before.Proven || stored.Proven
	stored.Renewed = t.options.Now().UnixMilli()
	stored.Leases = before.Leases
	return stored, t.writeRow(&b, k, stored, term)
}

// readRow returns the zero row for one that is missing or makes no sense, so the pair elects anew.
func (t *Tracker) readRow(k []byte) (stored row, _ error) {
	value, err := t.options.Rows.Get(k)
	if errors.Is(err, kv.ErrNotFound) {
		return stored, nil
	}
	if err == nil {
		_, stored, _ = decodeRow(k, value)
	}
	return stored, err
}

// writeRow applies b with a row, if this node still leads in the term in which it has read the row.
func (t *Tracker) writeRow(b *kv.Batch, k []byte, r row, term uint64) error {
	value, _ := json.Marshal(r) // No field can fail.
	b.Set(k, value)
	if term == 0 || t.options.Group.View().OwnTerm() != term {
		return kv.ErrNotLeader
	}
	return t.options.Rows.Apply(b, kv.Sync)
}

// makeRoom has b remove the expired rows of a tenant, and fails if too many remain for a new one. Only rows
// of at least its rank count, so pairs that an exporter's label may have made lock no sender out.
func (t *Tracker) makeRoom(tenant string, least int, b *kv.Batch) error {
	live := 0
	err := t.eachRow(tenant, func(k []byte, pair key, r row) {
		if t.expired(r) {
			if !slices.ContainsFunc(r.Leases, func(l lease) bool { return !l.Listed }) { // else findLost needs the row
				b.Delete(k)
			}
		} else if t.rank(pair.Pair, r) >= least {
			live++
		}
	})
	if err == nil && live >= PairsMax {
		return errTooManyPairs
	}
	return err
}

// rank is the higher, the less likely it is that an exporter's label has made a pair.
func (t *Tracker) rank(pair string, r row) int {
	cluster, prometheus, _ := labelsOf(pair)
	switch {
	case cluster == "" && prometheus == "" || !t.defaultLabels():
		return 4
	case r.Proven:
		return 3
	case cluster == "":
		return 2
	case prometheus == "":
		return 1
	}
	return 0
}

func (t *Tracker) expired(r row) bool {
	return r.Replica == "" || t.options.Now().Sub(time.UnixMilli(r.Renewed)) > expireAfter
}

func (t *Tracker) eachRow(tenant string, visit func(k []byte, pair key, r row)) error {
	prefix := tenantPrefix(tenant)
	var damage error
	damaged := func(_ []byte, err error) { damage = err }
	err := kv.Walk(t.options.Rows, prefix, keyspace.PrefixEnd(prefix), damaged, func(k, value []byte) bool {
		pair, r, _ := decodeRow(k, value)
		visit(k, pair, r)
		return true
	})
	return errors.Join(err, damage)
}
