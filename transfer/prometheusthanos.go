package transfer

import (
	"cmp"
	"context"
	"encoding/json"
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
	uploaded    bool          // by Thanos or Mimir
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

// piece is a time that is read from a block.
type piece struct {
	span
	block *block
	// With replicas, the other blocks of that time and all stretches of the source.
	others    []*block
	stretches []stretch
}

const tenantLabel = "__org_id__"

// internalLabels are those by which Mimir and Cortex organize their blocks. No series has them.
var internalLabels = []string{tenantLabel, "__ingester_id__", "__shard_id__", "__compactor_shard_id__", "__out_of_order__"}

// readOrigin reads the section thanos of a block's meta.json, and its marks.
func readOrigin(folder string) (o origin, err error) {
	const mark = "deletion-mark.json"
	for _, path := range []string{filepath.Join(folder, mark), filepath.Join(folder, "..", "markers", filepath.Base(folder)+"-"+mark)} {
		if _, err := os.Stat(path); err == nil {
			return origin{uploaded: true, deleted: true}, nil // Its other files may be gone.
		}
	}
	text, err := os.ReadFile(filepath.Join(folder, "meta.json"))
	if err != nil {
		return o, err
	}
	var meta struct {
		MinTime, MaxTime int64
		Thanos           struct {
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
		downsampled: meta.Thanos.Downsample.Resolution > 0, uploaded: meta.Thanos.Source != "" || meta.Thanos.Labels != nil,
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
	text := fmt.Sprintf("the block is downsampled, and raw blocks of %s lack samples between %s and %s", b.labels, timeText(from), timeText(to))
	p.damaged = append(p.damaged, Loss{Reason: "downsampled " + b.name, N: 1, Example: text})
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
func (v *view) watchTwins(ctx context.Context, q storage.Querier) {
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
