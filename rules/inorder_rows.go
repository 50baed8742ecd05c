package rules

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/rules/ledger"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

const (
	// orphanKept is how long the ledgers of a removed group stay at least.
	orphanKept = 7 * 24 * time.Hour
	// oldTrailsMax bounds the selectors that a group watches although its rules no longer have them.
	oldTrailsMax = 100
)

// ledgerRow has the ledgers of a group with catch_up, in the first shard:
//
//	N | "ledger" | hash of the tenant u64 | hash of Names u64  ->  JSON
//
// A group continues all rows that name one of its metrics. So groups can be renamed, merged and split.
type ledgerRow struct {
	Names  []string          `json:"names"`
	Saved  time.Time         `json:"saved"`
	Inputs map[string][]byte `json:"inputs"` // by selector
}

func (e *environment) ledgerPrefix(id series.TenantID) []byte {
	return keyspace.AppendUint64(keyspace.AppendString([]byte{keyspace.Node}, "ledger"), xxhash.Sum64String(e.TenantName(id)))
}

func (s *sequence) ledgerKey(names []string) []byte {
	return keyspace.AppendUint64(s.group.tenant.env.ledgerPrefix(s.group.id.Tenant), xxhash.Sum64String(strings.Join(names, "\xff")))
}

// readLedgers returns a tenant's rows in the first shard. A row without a key stands for unreadable rows.
func (e *environment) readLedgers(id series.TenantID) (all []rows.Raw, err error) {
	prefix := e.ledgerPrefix(id)
	damaged := func([]byte, error) { all = append(all, rows.Raw{}) }
	err = kv.Walk(e.store, prefix, keyspace.PrefixEnd(prefix), damaged, func(key, value []byte) bool {
		all = append(all, rows.Raw{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		return true
	})
	return all, err
}

func (s *sequence) fetchLedgers(ctx context.Context) ([]rows.Raw, error) {
	if held := s.group.tenant.lease; held != nil {
		reply, err := held.ask(ctx, Request{Group: s.group.id, Ledgers: true})
		return reply.Ledgers, err
	}
	return s.group.tenant.env.readLedgers(s.group.id.Tenant)
}

// loadTrails reads the stored ledgers when the group begins, and when its metrics have changed.
func (s *sequence) loadTrails(ctx context.Context) error {
	w := watch{names: slices.Compact(slices.Sorted(slices.Values(s.group.outputs())))}
	if slices.Equal(w.names, s.watch.names) {
		return nil
	}
	stored, err := s.fetchLedgers(ctx)
	if err != nil {
		return fmt.Errorf("read the checksums of the input: %w", err)
	}
	key, damaged := s.ledgerKey(w.names), false
	own := func(name string) bool { return slices.Contains(w.names, name) }
	foreign := func(name string) bool { return !own(name) && s.group.caughtUp(name) }
	var continued []ledgerRow
	for _, raw := range stored {
		var row ledgerRow
		if json.Unmarshal(raw.Value, &row) != nil {
			damaged = damaged || len(raw.Key) == 0 || bytes.Equal(raw.Key, key)
			continue
		}
		if slices.ContainsFunc(row.Names, own) {
			continued = append(continued, row)
		}
		if s.group.tenant.env.Now().Sub(row.Saved) > orphanKept && !slices.ContainsFunc(row.Names, foreign) && !bytes.Equal(raw.Key, key) {
			w.obsolete = append(w.obsolete, raw.Key)
		}
	}
	if whole := w.adopt(continued); (damaged || !whole) && s.continues {
		if err := s.loseNow(ctx, time.UnixMilli(gap.Earliest), "the checksums that reveal late input are damaged"); err != nil {
			return err
		}
	}
	s.watch = w
	return nil
}

// adopt continues the newest ledger of each selector. It reports whether all ledgers were readable.
func (w *watch) adopt(stored []ledgerRow) (whole bool) {
	whole = true
	slices.SortFunc(stored, func(a, b ledgerRow) int { return a.Saved.Compare(b.Saved) })
	for _, row := range stored {
		for text, encoded := range row.Inputs {
			var selector gap.Matchers
			if l, err := ledger.Decode(encoded); err != nil || selector.UnmarshalText([]byte(text)) != nil {
				whole = false
			} else {
				w.trailOf(selector).Ledger = l
			}
		}
	}
	return whole
}

// dropOldTrails keeps the unused trails that were used last.
func (w *watch) dropOldTrails() {
	unused := slices.DeleteFunc(slices.Clone(w.trails), func(t *trail) bool { return t.used })
	if len(unused) > oldTrailsMax {
		slices.SortFunc(unused, func(a, b *trail) int { return cmp.Compare(b.End(), a.End()) })
		w.trails = slices.DeleteFunc(w.trails, func(t *trail) bool { return slices.Contains(unused[oldTrailsMax:], t) })
	}
}

// storeTrails writes the group's row.
func (s *sequence) storeTrails(ctx context.Context) (err error) {
	w, env := &s.watch, s.group.tenant.env
	if len(w.trails) == 0 {
		return nil
	}
	row := ledgerRow{Names: w.names, Saved: env.Now().UTC(), Inputs: map[string][]byte{}}
	for _, t := range w.trails {
		row.Inputs[t.text] = t.Encode()
	}
	value, _ := json.Marshal(row) // No field can fail.
	var batch kv.Batch
	for _, key := range w.obsolete {
		batch.Delete(key)
	}
	w.obsolete = nil
	batch.Set(s.ledgerKey(w.names), value)
	if err := env.apply(ctx, s.group.tenant.lease, s.group.id, &batch); err != nil {
		s.unwritten = true
		env.metrics.writeFailures.Inc()
		return fmt.Errorf("%w: %w", errUnwritten, err)
	}
	return nil
}
