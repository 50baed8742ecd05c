package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// span is a range of milliseconds without its end.
type span struct{ from, to int64 }

// origin is what Thanos or Mimir say about a block.
type origin struct {
	span
	labels     labels.Labels // that all series get
	tenant     string        // of Mimir
	uploaded   bool          // by Thanos or Mimir
	deleted    bool
	resolution int64 // the milliseconds of a window; 0 for raw samples
	meta       tsdb.BlockMeta
}

// block is a block with its origin. A downsampled one, or one in a bucket, gets its Block from load.
type block struct {
	*tsdb.Block
	origin
	name    string
	size    int64                 // bytes
	replica string                // the replica labels, which choosePieces has taken out of labels
	inner   []string              // the other replica labels; after load, only those that its series have
	types   map[string]metricType // of the metrics that were read as windows
}

func (b *block) open(folder string) (err error) {
	if b.Block != nil {
		return nil
	}
	pool := chunkenc.NewPool()
	if b.resolution > 0 {
		pool, b.types = aggregatePool{pool}, map[string]metricType{}
	}
	b.Block, err = tsdb.OpenBlock(slog.New(slog.DiscardHandler), filepath.Join(folder, b.name), pool, tsdb.DefaultPostingsDecoderFactory)
	return err
}

func (b *block) close() (err error) {
	if b.Block != nil {
		err = b.Close()
	}
	b.Block, b.types = nil, nil
	return err
}

// sizeOf returns the bytes of some milliseconds. For a day of 100 GiB, the product exceeds 63 bits.
func (b *block) sizeOf(length int64) int64 {
	n := big.NewInt(b.size)
	return n.Mul(n, big.NewInt(length)).Quo(n, big.NewInt(max(b.to-b.from, 1))).Int64()
}

func (b *block) findInner(ctx context.Context) error {
	if len(b.inner) == 0 {
		return nil
	}
	names, err := b.LabelNames(ctx)
	b.inner = slices.DeleteFunc(b.inner, func(name string) bool { return !slices.Contains(names, name) })
	return err
}

// piece is a time that is read from a block.
type piece struct {
	span
	block *block
	// With replicas, the other blocks of that time and all stretches of the source.
	others    []*block
	stretches []stretch
	// A downsampled piece has all blocks of its source instead of stretches. Its others are preferred to its block.
	source []*block
}

// blocksFor returns the blocks that are needed to read some times of the piece.
func (p piece) blocksFor(from, to int64) []*block {
	if p.stretches == nil {
		return append(slices.Clone(p.others), p.block)
	}
	blocks, _ := blocksAround(p.stretches, span{from - margin, to + margin})
	return blocks
}

const (
	tenantLabel  = "__org_id__"
	deletionMark = "deletion-mark.json"
)

// internalLabels are those by which Mimir and Cortex organize their blocks. No series has them.
var internalLabels = []string{tenantLabel, "__ingester_id__", "__shard_id__", "__compactor_shard_id__", "__out_of_order__"}

// readOrigin reads the section thanos of a block's meta.json, and its marks.
func readOrigin(folder string) (o origin, err error) {
	global := filepath.Join(folder, "..", "markers", filepath.Base(folder)+"-"+deletionMark)
	for _, path := range []string{filepath.Join(folder, deletionMark), global} {
		if _, err := os.Stat(path); err == nil {
			return origin{uploaded: true, deleted: true}, nil // Its other files may be gone.
		}
	}
	text, err := os.ReadFile(filepath.Join(folder, "meta.json"))
	if err != nil {
		return o, err
	}
	var meta struct {
		tsdb.BlockMeta
		Thanos struct {
			Source     string
			Labels     map[string]string
			Downsample struct{ Resolution int64 }
		}
	}
	if err := json.Unmarshal(text, &meta); err != nil {
		return o, fmt.Errorf("meta.json: %w", err)
	}
	external := labels.NewBuilder(labels.FromMap(meta.Thanos.Labels)).Del(internalLabels...).Labels()
	return origin{
		span: span{meta.MinTime, meta.MaxTime}, labels: external, tenant: meta.Thanos.Labels[tenantLabel],
		meta: meta.BlockMeta, resolution: max(meta.Thanos.Downsample.Resolution, 0),
		uploaded: meta.Thanos.Source != "" || meta.Thanos.Labels != nil,
	}, nil
}

// choosePieces replaces the pieces by those that give each series once for each time.
func (p *prometheusTSDB) choosePieces(ctx context.Context) error {
	p.replica = slices.Compact(slices.Sorted(slices.Values(p.options.ReplicaLabels)))
	all := slices.Concat(p.blocks, p.coarse)
	sources := map[string][]*block{}
	inner := slices.Clone(p.replica)
	tenant := ""
	for _, b := range all {
		if tenant = cmp.Or(tenant, b.tenant); b.tenant != "" && b.tenant != tenant {
			return fmt.Errorf("the blocks are of the tenants %q and %q, whose series would become one: import each from its own folder",
				tenant, b.tenant)
		}
		inner = slices.DeleteFunc(inner, b.labels.Has)
		b.inner = slices.DeleteFunc(slices.Clone(p.replica), b.labels.Has)
		b.replica = labels.NewBuilder(b.labels).Keep(p.replica...).Labels().String()
		b.labels = labels.NewBuilder(b.labels).Del(p.replica...).Labels()
		sources[b.labels.String()] = append(sources[b.labels.String()], b)
	}
	for _, name := range inner {
		if err := p.checkInner(ctx, name, all); err != nil {
			return err
		}
	}
	if len(p.replica) > 0 {
		p.pieces = nil
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		raw := slices.DeleteFunc(slices.Clone(sources[name]), func(b *block) bool { return b.resolution > 0 })
		if len(p.replica) > 0 {
			p.pieces = append(p.pieces, piecesOf(raw)...)
		}
		if len(raw) < len(sources[name]) {
			p.pieces = append(p.pieces, p.coarsePieces(sources[name])...)
		}
	}
	if p.remote != nil { // A block that no selector can match is not downloaded.
		p.pieces = slices.DeleteFunc(p.pieces, func(x piece) bool {
			return len(p.filter.Selectors) > 0 && len(view{external: x.block.labels}.selectors(p.filter.Selectors)) == 0
		})
	}
	slices.SortStableFunc(p.pieces, func(x, y piece) int {
		return cmp.Or(cmp.Compare(p.groupOf(x), p.groupOf(y)), cmp.Compare(x.from, y.from))
	})
	return nil
}

// groupOf keeps the pieces of a bucket's source together, because neighbours need the same downloads.
func (p *prometheusTSDB) groupOf(x piece) string {
	if p.remote == nil {
		return ""
	}
	return x.block.labels.String()
}

// checkInner refuses a replica label that no meta.json has, unless series have it. A misspelt one would double all sums.
// Of a bucket it downloads at most the newest block of each source.
func (p *prometheusTSDB) checkInner(ctx context.Context, name string, all []*block) error {
	if size, err := folderBytes(filepath.Join(p.folder, "wal")); size > 0 || err != nil {
		return errors.Join(err, fmt.Errorf("no block has the replica label %q in its meta.json, "+
			"and replicas in the folder wal cannot be joined: import the bucket or a snapshot", name))
	}
	_, maxt := p.filter.bounds()
	asked := map[string]bool{}
	for _, b := range slices.SortedStableFunc(slices.Values(all), func(x, y *block) int { return cmp.Compare(y.to, x.to) }) {
		if p.remote != nil && (b.from > maxt || asked[b.labels.String()]) {
			continue
		}
		open, err := p.load(ctx, []*block{b}, batchSink(nil))
		if err != nil || len(open) > 0 && slices.Contains(b.inner, name) {
			return err
		}
		asked[b.labels.String()] = len(open) > 0
	}
	if len(p.damaged) > 0 {
		return fmt.Errorf("no readable block has the replica label %q; %s: %s", name, p.damaged[0].Reason, p.damaged[0].Example)
	}
	return fmt.Errorf("no block has the replica label %q in its meta.json, nor have the series of the newest blocks up to --end", name)
}

func timeText(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339Nano) }

// piecesOf returns the pieces of one source's replicas.
func piecesOf(blocks []*block) (all []piece) {
	stretches := stretchesOf(blocks)
	for _, s := range stretches {
		all = append(all, piece{span: s.span, block: s.ranked[0], others: s.ranked[1:], stretches: stretches})
	}
	return all
}

// view is how the series of a block are seen. The zero value shows them as they are.
type view struct {
	external labels.Labels   // They replace a series' own, as in Thanos, which stay as exported_NAME.
	series   uint64          // how many the block has
	shown    map[uint64]bool // their hashes; nil if no two series can look alike
}

// watchTwins makes isTwin work for a block in which series have an external label of their own.
func (v *view) watchTwins(ctx context.Context, q storage.LabelQuerier) {
	v.external.Range(func(l labels.Label) {
		if values, _, err := q.LabelValues(ctx, l.Name, nil); v.shown == nil && (err != nil || len(values) > 0) {
			v.shown = map[uint64]bool{}
		}
	})
}

// isTwin reports whether another series was shown with the same labels.
func (v view) isTwin(shown labels.Labels) bool {
	if v.shown == nil {
		return false
	}
	before := len(v.shown)
	v.shown[shown.Hash()] = true
	return len(v.shown) == before
}

// selectors returns those that the external labels satisfy, less their matchers on these labels.
func (v view) selectors(all [][]*labels.Matcher) (left [][]*labels.Matcher) {
	for _, selector := range all {
		rest := slices.Clone(everything)
		matches := true
		for _, m := range selector {
			if value := v.external.Get(m.Name); value != "" {
				matches = matches && m.Matches(value)
			} else {
				rest = append(rest, m)
			}
		}
		if len(rest) > 1 {
			rest = rest[1:]
		}
		if matches {
			left = append(left, rest)
		}
	}
	return left
}

// show returns the labels that a series is stored with.
func (v view) show(ls labels.Labels) labels.Labels {
	if v.external.IsEmpty() {
		return ls
	}
	all := labels.NewBuilder(ls)
	v.external.Range(func(l labels.Label) {
		if own := ls.Get(l.Name); own != "" && own != l.Value {
			name := "exported_" + l.Name
			for all.Get(name) != "" || v.external.Has(name) {
				name = "exported_" + name
			}
			all.Set(name, own)
		}
		all.Set(l.Name, l.Value)
	})
	return all.Labels()
}
