package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
)

// span is a range of milliseconds without its end.
type span struct{ from, to int64 }

// origin is what Thanos or Mimir say about a block.
type origin struct {
	span
	labels      labels.Labels // that all series get
	tenant      string        // of Mimir
	deleted     bool
	downsampled bool
}

// block is a block with its origin. A downsampled one has no Block.
type block struct {
	*tsdb.Block
	origin
	name    string
	replica string // the replica labels, which chooseReplicas has taken out of labels
}

// piece is a stretch of a block that is read. It adds the series that the blocks of preferred replicas lack.
type piece struct {
	span
	block     *block
	preferred []*block
}

const tenantLabel = "__org_id__"

// internalLabels are those by which Mimir and Cortex organize their blocks. No series has them.
var internalLabels = []string{tenantLabel, "__ingester_id__", "__shard_id__", "__compactor_shard_id__", "__out_of_order__"}

// readOrigin reads the section thanos of a block's meta.json, and its marks.
func readOrigin(folder string) (o origin, err error) {
	const mark = "deletion-mark.json"
	for _, path := range []string{filepath.Join(folder, mark), filepath.Join(folder, "..", "markers", filepath.Base(folder)+"-"+mark)} {
		if _, err := os.Stat(path); err == nil {
			return origin{deleted: true}, nil // Its other files may be gone.
		}
	}
	text, err := os.ReadFile(filepath.Join(folder, "meta.json"))
	if err != nil {
		return o, err
	}
	var meta struct {
		MinTime, MaxTime int64
		Thanos           struct {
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
		downsampled: meta.Thanos.Downsample.Resolution > 0,
	}, nil
}

// chooseReplicas replaces the pieces by those that give each series once for each time, and judges
// the downsampled blocks.
func (p *prometheusTSDB) chooseReplicas(names []string) error {
	p.replica = slices.Compact(slices.Sorted(slices.Values(names)))
	all := slices.Concat(p.blocks, p.coarse)
	for _, name := range p.replica {
		if slices.ContainsFunc(all, func(b *block) bool { return b.labels.Has(name) }) {
			continue
		}
		if len(p.damaged) > 0 {
			return fmt.Errorf("no readable block has the replica label %q; %s: %s", name, p.damaged[0].Reason, p.damaged[0].Example)
		}
		return fmt.Errorf("no block has the replica label %q in its meta.json", name)
	}
	tenant := ""
	for _, b := range all {
		if tenant = cmp.Or(tenant, b.tenant); b.tenant != "" && b.tenant != tenant {
			return fmt.Errorf("the blocks are of the tenants %q and %q, whose series would become one: import each from its own folder",
				tenant, b.tenant)
		}
		b.replica = labels.NewBuilder(b.labels).Keep(p.replica...).Labels().String()
		b.labels = labels.NewBuilder(b.labels).Del(p.replica...).Labels()
	}
	sources := map[string][]*block{}
	for _, b := range p.blocks {
		sources[b.labels.String()] = append(sources[b.labels.String()], b)
	}
	for _, b := range p.coarse {
		p.judgeCoarse(b, sources[b.labels.String()])
	}
	if len(p.replica) > 0 {
		p.pieces = nil
		for _, source := range slices.Sorted(maps.Keys(sources)) {
			p.pieces = append(p.pieces, piecesOf(sources[source])...)
		}
		slices.SortStableFunc(p.pieces, func(x, y piece) int { return cmp.Compare(x.from, y.from) })
	}
	return nil
}

// judgeCoarse reports a downsampled block as lost unless its time has raw blocks, which are sorted by their start.
func (p *prometheusTSDB) judgeCoarse(b *block, raw []*block) {
	mint, maxt := p.filter.bounds()
	from := max(b.from, mint)
	to := min(b.to-1, maxt) + 1
	for _, r := range raw {
		if r.from <= from {
			from = max(from, r.to)
		}
	}
	if from >= to {
		p.skipped = append(p.skipped, "block "+b.name+" is downsampled")
		return
	}
	day := func(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339) }
	text := fmt.Sprintf("the block is downsampled, and raw blocks of %s lack samples between %s and %s", b.labels, day(from), day(to))
	p.damaged = append(p.damaged, Loss{Reason: "downsampled " + b.name, N: 1, Example: text})
}

const (
	// seam is the time after a change of replicas that is left out. Two scrapes that close together
	// may have their values in the other order than their timestamps, which looks like a counter's reset.
	seam = int64(5 * time.Second / time.Millisecond)
	// denser is the factor by which another replica needs more samples per second to replace the present one.
	denser = 1.01
)

// piecesOf cuts the blocks of one source's replicas wherever one begins or ends, and ranks the replicas of each stretch.
func piecesOf(blocks []*block) (all []piece) {
	var cuts []int64
	for _, b := range blocks {
		cuts = append(cuts, b.from, b.to)
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	last := map[*block]int{} // the index in all of a block's latest piece
	var present *block       // of the first replica in the stretch before; nil after a gap
	var resume int64
	for i := 1; i < len(cuts); i++ {
		ranked := rank(blocks, span{cuts[i-1], cuts[i]}, present)
		if len(ranked) == 0 {
			present = nil
			continue
		}
		if present != nil && present.replica != ranked[0].replica {
			resume = cuts[i-1] + seam
		}
		present = ranked[0]
		stretch := span{cuts[i-1], cuts[i]}
		if resume != 0 {
			stretch.from = max(stretch.from, resume)
		}
		if stretch.from >= stretch.to {
			continue
		}
		for _, b := range ranked {
			preferred := ranked[:slices.IndexFunc(ranked, func(other *block) bool { return other.replica == b.replica })]
			if j, ok := last[b]; ok && all[j].to == stretch.from && slices.Equal(all[j].preferred, preferred) {
				all[j].to = stretch.to
				continue
			}
			last[b] = len(all)
			all = append(all, piece{stretch, b, preferred})
		}
	}
	return all
}

// rank returns the blocks that cover a stretch, those of the replica with the most samples per second first.
func rank(blocks []*block, stretch span, present *block) (ranked []*block) {
	density := map[string]float64{}
	for _, b := range blocks {
		if b.from <= stretch.from && b.to >= stretch.to {
			ranked = append(ranked, b)
			density[b.replica] = max(density[b.replica], float64(b.Meta().Stats.NumSamples)/float64(b.to-b.from))
		}
	}
	if present != nil {
		density[present.replica] *= denser
	}
	slices.SortStableFunc(ranked, func(x, y *block) int {
		return cmp.Or(cmp.Compare(density[y.replica], density[x.replica]), cmp.Compare(x.replica, y.replica))
	})
	return ranked
}

// taken returns the hashes of the series that preferred replicas have around a part. The other series are
// read from this block, since receivers that share the series of a hash ring look like replicas too.
func (p piece) taken(ctx context.Context, part Part) (map[uint64]bool, error) {
	const margin = int64(5 * time.Minute / time.Millisecond) // A short part may lie between two chunks.
	hints := &storage.SelectHints{Start: part.from - margin, End: part.to + margin, Func: "series"}
	hashes := map[uint64]bool{}
	for _, b := range p.preferred {
		q, err := tsdb.NewBlockQuerier(b.Block, hints.Start, hints.End)
		if err != nil {
			return nil, err
		}
		set := q.Select(ctx, false, hints, everything...)
		for set.Next() {
			hashes[set.At().Labels().Hash()] = true
		}
		// The block's own part reports damage, and this block then supplies the series behind it.
		if err := errors.Join(ctx.Err(), q.Close()); err != nil {
			return nil, err
		}
	}
	return hashes, nil
}

// view is how the series of a block are seen. The zero value shows them as they are.
type view struct {
	external labels.Labels // They replace a series' own, as in Thanos, which stay as exported_NAME.
	taken    map[uint64]bool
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

// show returns the labels of a series, and whether it is read from this block.
func (v view) show(ls labels.Labels) (labels.Labels, bool) {
	if len(v.taken) > 0 && v.taken[ls.Hash()] {
		return ls, false
	}
	if v.external.IsEmpty() {
		return ls, true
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
	return all.Labels(), true
}
