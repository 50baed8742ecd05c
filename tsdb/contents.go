package tsdb

import (
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Contents is what a replica has in partitions at a moment, with all that one has to know to
// compare it with another replica's of the same log.
type Contents struct {
	// Unflushed is the place in the shared log from which on records are not in partitions
	// yet. All before it are.
	Unflushed uint64 `json:"unflushed"`
	// Deleted is the place up to which deletions have been carried out.
	Deleted uint64 `json:"deleted"`
	// Horizon is the time before which everything was dropped, in milliseconds.
	Horizon    int64               `json:"horizon"`
	Partitions []PartitionContents `json:"partitions"` // in order
	More       bool                `json:"more"`       // there are others behind them
	// Damaged are the partitions that await repair. What Partitions says of them does not count.
	Damaged []PartitionKey `json:"damaged,omitempty"`
	Moved
	// Changing are the partitions that await an adoption, an erasure or a deletion. They do not count either.
	Changing []Leaving `json:"changing,omitempty"`
}

// PartitionKey names a partition of samples as they were written.
type PartitionKey struct {
	Tenant series.TenantID `json:"tenant"`
	Start  int64           `json:"start"` // milliseconds
}

// PartitionContents says which samples a partition has.
type PartitionContents struct {
	PartitionKey
	// Last is the place in the shared log of the last record that may be in it.
	Last uint64 `json:"last"`
	// Digest is the same wherever the same samples are. It is empty while they are not all in
	// one sealed generation, where one that was sent twice counts twice, unless digestLateDays has read them.
	Digest string `json:"digest"`
}

// Contents returns what there is behind a partition, nil: from the first on; at most so many
// partitions.
func (db *DB) Contents(after *PartitionKey, most int) (c Contents, err error) {
	db.dropMu.Lock() // what is dropped and deleted leaves with the marks that say so
	defer db.dropMu.Unlock()
	v, err := db.current.Acquire()
	if err != nil {
		return c, err
	}
	defer db.current.Release(v)
	if c.Deleted, err = db.Deleted(); err != nil {
		return c, err
	}
	c.Horizon = db.horizon.Load()
	c.Moved, c.Changing = db.moves.position() // before the marks, which a missed adoption sets first
	if db.epochs.held(math.MaxUint64) {       // A deletion may have switched some of its partitions.
		c.Changing = append(c.Changing, Leaving{From: math.MinInt64, Until: math.MaxInt64})
	}
	for _, p := range db.damages.Marked() {
		c.Damaged = append(c.Damaged, PartitionKey{p.Tenant, p.Start})
	}
	if i := slices.IndexFunc(v.Epochs, func(e *view.Epoch) bool { return !e.Flushed }); i >= 0 {
		c.Unflushed = v.Epochs[i].ID
	}
	from := 0
	if after != nil {
		past := view.Partition{Tenant: after.Tenant, Start: after.Start}
		from, _ = slices.BinarySearchFunc(v.Generations, past, func(g *view.Generation, p view.Partition) int {
			if comparePartitions(g.Partition(), p) <= 0 {
				return -1
			}
			return 1
		})
	}
	for rest := v.Generations[from:]; len(rest) > 0; {
		if c.More = len(c.Partitions) == most; c.More {
			break
		}
		p := rest[0].Partition()
		n := slices.IndexFunc(rest, func(g *view.Generation) bool { return g.Partition() != p })
		if n < 0 {
			n = len(rest)
		}
		c.Partitions = append(c.Partitions, contentsOf(p, rest[:n]))
		rest = rest[n:]
	}
	return c, nil
}

// comparePartitions orders partitions as their rows are.
func comparePartitions(a, b view.Partition) int {
	return slices.Compare(block.ID{Tenant: a.Tenant, Start: a.Start}.Prefix(), block.ID{Tenant: b.Tenant, Start: b.Start}.Prefix())
}

func contentsOf(p view.Partition, generations []*view.Generation) PartitionContents {
	c := PartitionContents{PartitionKey: PartitionKey{p.Tenant, p.Start}}
	for _, g := range generations {
		for _, f := range g.Flushes {
			for _, r := range f.Counters {
				if r.Origin == sharedOrigin {
					c.Last = max(c.Last, r.Last)
				}
			}
		}
	}
	if len(generations) > 1 {
		c.Digest = view.MergedDigest(generations)
	} else if digestible(generations) {
		sum := sealedDigest{}
		sum.add(p.Tenant, generations[0].Flushes[0].Sealed.Digests)
		c.Digest = sum.String()
	}
	return c
}

// Expiring reports whether something of a partition has expired, or will have by the clocks of
// other nodes: each of them takes it away when it comes to it.
func (db *DB) Expiring(p PartitionKey) bool {
	e := db.lifetimes.ExpiryAt(p.Tenant, block.Raw, db.options.Now().Add(clocksApart))
	end := p.Start + db.options.Width.Milliseconds()
	if e.Uniform() { // it goes as a whole
		return end <= e.Last
	}
	return p.Start < e.Last
}

// clocksApart is how far the clocks of two nodes may be apart.
const clocksApart = time.Hour
