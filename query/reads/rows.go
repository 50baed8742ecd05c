package reads

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// prefix begins each row: N | "read" | tenant | 0x00 | kind | reader | text -> i64, big-endian.
// The empty tenant stands for all.
var prefix = keyspace.AppendString([]byte{keyspace.Node}, "read")

// The kinds of rows, with their texts and values. Times are Unix seconds.
const (
	kindName     = 'm' // a metric; the start of the last day with a read
	kindSelector = 's' // a selector; likewise
	kindAcross   = 'x' // a selector of a read across tenants, which no tenant may see; likewise
	kindLapse    = 'l' // a cause; until when reads may have been missed
	kindBegan    = 'b' // no text; when recording began
	kindOrigin   = 'o' // no text; Options.Origin
	kindNode     = 'n' // a node's name; its chain, or chainUnheard

	chainUnheard = 1
)

// The causes of lapses.
const (
	lapseCrash    = "a node did not stop cleanly, and forgot the reads that it had not stored yet"
	lapseOff      = "a node ran with usage.record=false"
	lapseStopped  = "a node was stopped for more than a day"
	lapseChain    = "a node ran an older release, or its store was replaced"
	lapseRemoved  = "a node was removed, and may not have stored its last reads"
	lapseRestore  = "the store was restored, reset or repaired"
	lapseShared   = "the tenant was shared with other regions, whose reads are unknown here"
	lapseOverflow = "clients used more than 10,000 metric names or 200 selectors without a name in one day"
	lapseMemory   = "the reads of all tenants filled the 32 MiB that a node keeps for them"
	lapseRows     = "the oldest reads were dropped, to keep 50,000 for a tenant and a million in all"
)

const (
	// KeptFor is how long a read is remembered.
	KeptFor = 400 * 24 * time.Hour
	// Each day's sweep leaves so many rows.
	tenantRowsMax, rowsMax = 50_000, 1_000_000
)

type key struct {
	Tenant string `json:"tenant,omitempty"`
	Kind   byte   `json:"kind"`
	Reader Reader `json:"reader,omitempty"`
	Text   string `json:"text,omitempty"`
}

// entry is a row.
type entry struct {
	key
	Value int64 `json:"value"`
}

func lapse(tenant, cause string) key { return key{Tenant: tenant, Kind: kindLapse, Text: cause} }

// size estimates the memory of a key in a map.
func (k key) size() int { return 96 + len(k.Tenant) + len(k.Text) }

func tenantPrefix(name string) []byte { return append(append(slices.Clip(prefix), name...), 0) }

func (k key) bytes() []byte {
	return append(append(tenantPrefix(k.Tenant), k.Kind, byte(k.Reader)), k.Text...)
}

func (k key) set(b *kv.Batch, value int64) {
	b.Set(k.bytes(), binary.BigEndian.AppendUint64(nil, uint64(value)))
}

// decode takes a key without the prefix.
func decode(stored, value []byte) (entry, error) {
	name, rest, _ := strings.Cut(string(stored), "\x00")
	if len(rest) < 2 || len(value) != 8 {
		return entry{}, fmt.Errorf("%w: a row of the record of reads", kv.ErrCorrupt)
	}
	return entry{key{name, rest[0], Reader(rest[1]), rest[2:]}, int64(binary.BigEndian.Uint64(value))}, nil
}

// get returns 0 for an absent row.
func (r *Recorder) get(k key) (int64, error) {
	stored := k.bytes()
	value, err := r.o.Rows.Get(stored)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	e, damage := decode(stored[len(prefix):], value)
	return e.Value, cmp.Or(err, damage)
}

// list returns the rows whose keys have a beginning.
func (r *Recorder) list(beginning []byte) (all []entry, err error) {
	err = kv.Each(r.o.Rows, beginning, keyspace.PrefixEnd(beginning), func(stored, value []byte) error {
		e, err := decode(stored[len(prefix):], value)
		all = append(all, e)
		return err
	})
	return all, err
}

func (r *Recorder) leads() bool { return !r.o.Further && r.o.Group.View().Here }

// edit stores a batch, and those entries that are later than their rows.
func (r *Recorder) edit(ctx context.Context, change func(*kv.Batch) ([]entry, error)) error {
	if !sleep.Lock(ctx, r.writing) {
		return ctx.Err()
	}
	defer r.writing.Unlock()
	if !r.leads() {
		return call.ErrNotLeader
	}
	var b kv.Batch
	entries, err := change(&b)
	if err != nil {
		return err
	}
	for _, e := range entries {
		stored, err := r.get(e.key)
		if err != nil {
			return err
		}
		if e.Value > stored {
			e.set(&b, e.Value)
		}
	}
	if len(b.Ops()) == 0 {
		return nil
	}
	return r.o.Rows.Apply(&b, kv.Sync)
}

// store takes a node's message at the leader.
func (r *Recorder) store(ctx context.Context, m message) error {
	return r.edit(ctx, func(b *kv.Batch) ([]entry, error) {
		node := key{Kind: kindNode, Text: m.Node}
		chain, err := r.get(node)
		if err != nil || chain == m.Chain {
			return m.Entries, err
		}
		node.set(b, m.Chain)
		if chain <= chainUnheard {
			return m.Entries, nil
		}
		return append(slices.Clip(m.Entries), entry{lapse("", lapseChain), time.Unix(0, m.Chain).Unix()}), nil
	})
}

// tend finds the lapses that no node can tell of, and sweeps once a day.
func (r *Recorder) tend(ctx context.Context) error {
	return errors.Join(r.edit(ctx, r.compareOrigin), r.edit(ctx, r.compareNodes), r.edit(ctx, r.findShared), r.edit(ctx, r.sweep))
}

// findShared returns lapses that last to the day's end, so each is written once a day.
func (r *Recorder) findShared(*kv.Batch) (found []entry, err error) {
	for _, name := range r.o.Tenants() {
		if len(r.o.Regions(name)) > 0 {
			found = append(found, entry{lapse(name, lapseShared), dayOf(r.o.Now().Unix()) + daySeconds})
		}
	}
	return found, nil
}

func (r *Recorder) compareOrigin(b *kv.Batch) ([]entry, error) {
	began, err := r.get(key{Kind: kindBegan})
	if err != nil {
		return nil, err
	}
	origin, err := r.get(key{Kind: kindOrigin})
	if err != nil || began != 0 && origin == r.o.Origin {
		return nil, err
	}
	key{Kind: kindOrigin}.set(b, r.o.Origin)
	now := r.o.Now().Unix()
	if began == 0 {
		return []entry{{key{Kind: kindBegan}, now}}, nil
	}
	// The other shards' nodes do not repeat today's entries.
	return []entry{{lapse("", lapseRestore), dayOf(now) + daySeconds}}, nil
}

func (r *Recorder) nodes() []Node {
	if r.o.Nodes == nil {
		return []Node{{}}
	}
	return r.o.Nodes()
}

// compareNodes gives each member a row, so that its removal is noticed.
func (r *Recorder) compareNodes(b *kv.Batch) (found []entry, err error) {
	nodes := r.nodes()
	for _, n := range nodes {
		found = append(found, entry{key{Kind: kindNode, Text: n.Name}, chainUnheard})
	}
	listed, err := r.list(key{Kind: kindNode}.bytes())
	for _, e := range listed {
		if !slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == e.Text }) {
			b.Delete(e.bytes())
			found = append(found, entry{lapse("", lapseRemoved), r.o.Now().Unix()})
		}
	}
	return found, err
}

// watchNodes notices a member that stays for less than sendEvery. It touches the rows only after a change.
func (r *Recorder) watchNodes(ctx context.Context) {
	var noted []Node
	same := func(a, b Node) bool { return a.Name == b.Name }
	for range sleep.Ticks(ctx, time.Second) {
		if !r.leads() {
			noted = nil
		} else if nodes := r.nodes(); !slices.EqualFunc(nodes, noted, same) && r.edit(ctx, r.compareNodes) == nil {
			noted = nodes
		}
	}
}

// sweepBytesMax bounds one write of a sweep. The next minute continues it.
const sweepBytesMax = 1 << 20

// sweep drops expired rows, and the oldest beyond the bounds. It holds one tenant's rows at a time.
func (r *Recorder) sweep(b *kv.Batch) (found []entry, err error) {
	today := dayOf(r.o.Now().Unix())
	if r.swept == today {
		return nil, nil
	}
	var rows []entry
	lapses := map[string]int64{}
	room := rowsMax
	size := 0
	trim := func() {
		slices.SortFunc(rows, func(x, y entry) int { return cmp.Compare(x.Value, y.Value) })
		for ; len(rows) > 0 && size < sweepBytesMax; rows = rows[1:] {
			if e := rows[0]; e.Value >= today-int64(KeptFor.Seconds()) {
				if len(rows) > room {
					e.Tenant = ""
				} else if len(rows) <= tenantRowsMax {
					break
				}
				lapses[e.Tenant] = max(lapses[e.Tenant], e.Value+daySeconds)
			}
			b.Delete(rows[0].bytes())
			size += rows[0].size()
		}
		room -= len(rows)
		rows = nil
	}
	err = kv.Each(r.o.Rows, prefix, keyspace.PrefixEnd(prefix), func(stored, value []byte) error {
		e, err := decode(stored[len(prefix):], value)
		if len(rows) > 0 && rows[0].Tenant != e.Tenant {
			trim()
		}
		if e.isRead() || e.Tenant != "" && e.Text != lapseRows {
			rows = append(rows, e)
		}
		return err
	})
	trim()
	if size == 0 {
		r.swept = today
	}
	for name, until := range lapses {
		found = append(found, entry{lapse(name, lapseRows), until})
	}
	return found, err
}

func (k key) isRead() bool {
	return k.Kind == kindName || k.Kind == kindSelector || k.Kind == kindAcross
}
