package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/prometheus/prometheus/tsdb/wlog"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/tsdb"
)

// Users may go back to Prometheus and switch again, and delete samples on either side. Prometheus keeps
// what was deleted in the node, so a Takeover hides those samples whenever it reads the folder. The node
// keeps what was deleted in Prometheus after the copy, so a Takeover repeats Prometheus's deletions there.

// Eraser is the part of a Destination that deletes. It is an alias for the same reason.
type Eraser = interface {
	// Deletions lists the latest deletions.
	Deletions() ([]tsdb.DeletionReport, error)
	// Querier reads the stored samples in [mint, maxt].
	Querier(mint, maxt int64) (storage.Querier, error)
	// Delete deletes the samples in [mint, maxt] of the series that one of the selectors finds.
	Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) error
}

// takeoverDeletions is the file of the node's deletions. It outlives takeoverState, which users remove to copy again.
const takeoverDeletions = "takeover-deletions.json"

// takeoverSeen is the file that has the number of the log's last segment at the last copy. It outlives takeoverState too.
const takeoverSeen = "takeover-seen"

// repeated is a matcher that all series satisfy. It marks the deletions that repeat those of Prometheus.
var repeated = labels.MustNewMatcher(labels.MatchEqual, "__deleted_in_prometheus__", "")

// deletion is a deletion in the node, cut to the times that had been copied by then.
type deletion struct {
	Asked     time.Time `json:"asked"`
	Selectors []string  `json:"selectors"`
	Min       int64     `json:"minTime"`
	Max       int64     `json:"maxTime"`

	filter Filter
}

// hidden are the deletions whose samples a source leaves out.
type hidden []deletion

// times returns the deleted times of a series.
func (h hidden) times(ls labels.Labels) (all tombstones.Intervals) {
	for i := range h {
		if d := &h[i]; d.Min <= d.Max && d.filter.wants(ls) {
			all = all.Add(tombstones.Interval{Mint: d.Min, Maxt: d.Max})
		}
	}
	return all
}

// Deleted takes note of the node's deletions, of which the node lists only the latest.
func (t *Takeover) Deleted() error {
	if t.snapshot().State == "none" {
		return nil
	}
	t.settleMu.Lock()
	defer t.settleMu.Unlock()
	s := t.loadState()
	if _, err := t.deletions(s); err != nil || t.Incomplete() != nil { // The copy owns the state.
		return err
	}
	return t.settle(context.Background(), s)
}

// deletions adds the node's new deletions to the file, and returns all that concern samples within the retention.
func (t *Takeover) deletions(s *state) (all hidden, err error) {
	t.fileMu.Lock()
	defer t.fileMu.Unlock()
	path := filepath.Join(t.own, takeoverDeletions)
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the deletions that the copy must honour from %s: %w", path, err)
	}
	listed, err := t.to.Deletions()
	if err != nil {
		return nil, fmt.Errorf("list the deletions that the copy must honour: %w", err)
	}
	known := len(all)
	for _, r := range listed {
		ours := len(r.Selectors) > 0 && strings.Contains(r.Selectors[0], repeated.String())
		same := func(d deletion) bool {
			return d.Asked.Equal(r.Asked) && d.Min == r.Min && slices.Equal(d.Selectors, r.Selectors)
		}
		hasDeleted := r.State == tsdb.DeletionDone && r.Samples+r.Exemplars+r.Windows > 0
		if hasDeleted && !ours && !slices.ContainsFunc(all, same) {
			copied := cmp.Or(s.Newest, r.Asked.UnixMilli())
			all = append(all, deletion{Asked: r.Asked, Selectors: r.Selectors, Min: r.Min, Max: min(r.Max, copied)})
		}
	}
	if len(all) > known {
		oldest := t.to.Oldest()
		all = slices.DeleteFunc(all, func(d deletion) bool {
			return d.Max < oldest && !slices.ContainsFunc(listed, func(r tsdb.DeletionReport) bool { return r.Asked.Equal(d.Asked) })
		})
		if text, err = json.Marshal(all); err == nil {
			err = platform.ReplaceFile(path, text, 0o644)
		}
		if err != nil {
			return nil, fmt.Errorf("write the deletions that the copy must honour: %w", err)
		}
	}
	for i := range all {
		if all[i].filter.Selectors, err = ParseSelectors(all[i].Selectors); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return all, nil
}

// stone is what Prometheus has deleted of a series.
type stone struct {
	labels labels.Labels
	times  tombstones.Intervals
}

// stones holds them by the text of their labels.
type stones map[string]stone

func (s stones) add(ls labels.Labels, times tombstones.Intervals) {
	key := ls.String()
	all := s[key].times
	for _, interval := range times {
		interval.Maxt = min(interval.Maxt, math.MaxInt64-1) // Add may panic on an interval without an end.
		if interval.Mint <= interval.Maxt {
			all = all.Add(interval)
		}
	}
	if len(all) > 0 {
		s[key] = stone{ls.Copy(), all}
	}
}

// stonesOf returns the tombstones of some parts.
func (p *prometheusTSDB) stonesOf(ctx context.Context, parts []Part) (stones, error) {
	all := stones{}
	seen := map[int]bool{}
	for _, part := range parts {
		var err error
		switch {
		case seen[part.index]:
		case part.index == partHead:
			err = p.logStones(ctx, all)
		case part.index >= 0:
			err = p.pieces[part.index].block.addStones(all)
		}
		if err != nil {
			return nil, fmt.Errorf("read the tombstones of %s: %w", part.Name, err)
		}
		seen[part.index] = true
	}
	return all, nil
}

func (b *block) addStones(to stones) (err error) {
	deleted, err := b.Tombstones()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, deleted.Close()) }()
	index, err := b.Index()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, index.Close()) }()
	var builder labels.ScratchBuilder
	return deleted.Iter(func(ref storage.SeriesRef, times tombstones.Intervals) error {
		if index.Series(ref, &builder, nil) == nil { // The copy of the block reports damage.
			to.add(builder.Labels(), times)
		}
		return nil
	})
}

// reopenChanged reopens the parts that have changed and kept their size: a block of which a tombstone
// has grown, and a head whose log has as many pages as before.
func (p *prometheusTSDB) reopenChanged(parts []Part, s *state) error {
	versions := map[string]string{}
	for _, b := range p.blocks {
		if text, err := os.ReadFile(filepath.Join(b.Dir(), tombstones.TombstonesFilename)); err == nil && b.Meta().Stats.NumTombstones > 0 {
			versions[b.name] = strconv.FormatUint(xxh3.Hash(text), 16)
		}
	}
	if _, last, err := wlog.Segments(filepath.Join(p.folder, "wal")); err == nil {
		versions["wal"] = strconv.Itoa(last) // Each start of Prometheus begins a segment.
	}
	if maps.Equal(versions, s.Versions) {
		return nil
	}
	for _, part := range parts {
		name := "wal"
		if part.index >= 0 {
			name = p.pieces[part.index].block.name
		}
		if before, known := s.Versions[name]; known && before != versions[name] {
			s.reopen(part.id())
			s.Compared = ""
		}
	}
	if before, known := s.Versions["wal"]; known && before != versions["wal"] { // also if the log is empty
		s.Compared = ""
	}
	s.Versions = versions
	return s.save()
}

// repeatDeletions deletes in the node what Prometheus has deleted since an earlier copy. It does so once for each
// content of the folder. Prometheus may still have late samples within a tombstone, so the parts of those times are copied again.
func (t *Takeover) repeatDeletions(ctx context.Context, from *prometheusTSDB, parts []Part, s *state) error {
	content := contentOf(parts)
	if s.Compared == content {
		return nil
	}
	copied := len(s.Done) > 0 || s.Newest != 0 || len(s.Censuses) > 0
	seen, err := os.ReadFile(filepath.Join(t.own, takeoverSeen))
	forgotten := !copied && err == nil
	if forgotten && string(seen) != s.Versions["wal"] {
		s.Warnings = []Loss{{Reason: reasonNotCompared, N: 1, Example: "Prometheus has run since the last copy, whose " + takeoverState +
			" is gone: if you deleted samples in Prometheus, delete them here too"}}
	}
	s.Compared = ""
	s.reopenOverlaps(parts)
	c := newComparison(t.to, from, s.Cuts, s.outdated(parts, t.to.Oldest()))
	if copied || forgotten {
		if err := t.deleteAsPrometheus(ctx, c, parts, s); err != nil {
			return err
		}
	}
	c.report(s)
	s.moveOn(parts, c.kept(s.outdated(parts, c.oldest)), c.oldest)
	s.Compared = content
	if err := s.save(); err != nil {
		return err
	}
	return platform.ReplaceFile(filepath.Join(t.own, takeoverSeen), []byte(s.Versions["wal"]), 0o644)
}

// deleteAsPrometheus deletes the samples that have tombstones, and those whose deletion a comparison proves.
func (t *Takeover) deleteAsPrometheus(ctx context.Context, c *comparison, parts []Part, s *state) (err error) {
	changed := slices.DeleteFunc(slices.Clone(parts), func(p Part) bool { return s.isDone(p.id()) })
	if c.tombstones, err = c.from.stonesOf(ctx, changed); err != nil {
		return err
	}
	if err := c.run(ctx, changed, s); err != nil {
		return fmt.Errorf("compare the stored samples with Prometheus's: %w", err)
	}
	for _, one := range c.proven {
		c.tombstones.add(one.labels, one.times)
	}
	var runs []deletedRun
	for _, one := range c.tombstones {
		if runs, err = appendRuns(ctx, t.to, runs, one); err != nil {
			return fmt.Errorf("look for %s: %w", one.labels, err)
		}
	}
	for _, p := range parts {
		if slices.ContainsFunc(runs, func(r deletedRun) bool { return r.first <= p.to && r.last >= p.from }) {
			s.reopen(p.id())
		}
	}
	if err := s.save(); err != nil {
		return err
	}
	for _, d := range groupRuns(runs) {
		if err := t.to.Delete(ctx, d.Selectors, d.Min, d.Max); err != nil {
			return err
		}
	}
	return nil
}

// deletedRun is a run of stored samples of one series, from first to last, that Prometheus has deleted.
// The series has no other samples from low to high.
type deletedRun struct {
	selector               []*labels.Matcher
	low, first, last, high int64
}

// appendRuns appends the runs that the node has within a stone.
func appendRuns(ctx context.Context, node Eraser, runs []deletedRun, s stone) (_ []deletedRun, err error) {
	mint := max(s.times[0].Mint, math.MinInt64/2) - margin
	maxt := min(s.times[len(s.times)-1].Maxt, math.MaxInt64/2) + margin
	q, err := node.Querier(mint, maxt)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	selector := []*labels.Matcher{repeated}
	s.labels.Range(func(l labels.Label) {
		selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value))
	})
	first := len(runs)
	more := map[string]bool{} // the labels of other series that the selector finds
	set := q.Select(ctx, false, nil, slices.Clone(selector)...)
	for set.Next() {
		if ls := set.At().Labels(); !labels.Equal(ls, s.labels) {
			ls.Range(func(l labels.Label) { more[strings.Clone(l.Name)] = !s.labels.Has(l.Name) })
			continue
		}
		it := set.At().Iterator(nil)
		if runs = appendRunsOf(runs, it, s.times, span{mint, maxt}); it.Err() != nil {
			return nil, it.Err()
		}
	}
	for name, lacking := range more {
		if lacking {
			selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, name, ""))
		}
	}
	for i := first; i < len(runs); i++ {
		runs[i].selector = selector
	}
	return runs, set.Err()
}

func appendRunsOf(runs []deletedRun, it chunkenc.Iterator, deleted tombstones.Intervals, window span) []deletedRun {
	low, open := window.from, false
	for it.Next() != chunkenc.ValNone {
		at := it.AtT()
		gone := within(deleted, at)
		switch {
		case gone && open:
			runs[len(runs)-1].last = at
		case gone:
			runs = append(runs, deletedRun{low: low, first: at, last: at, high: window.to})
		case open:
			runs[len(runs)-1].high = min(at-1, window.to)
		}
		low = max(at+1, window.from)
		open = gone
	}
	return runs
}

func within(times tombstones.Intervals, at int64) bool {
	return slices.ContainsFunc(times, func(i tombstones.Interval) bool { return i.InBounds(at) })
}

// groupRuns returns few deletions that remove all runs and nothing else, because each deletion rewrites partitions.
func groupRuns(runs []deletedRun) (all []tsdb.Deletion) {
	const selectorsMax = 1000
	slices.SortFunc(runs, func(x, y deletedRun) int { return cmp.Compare(x.first, y.first) })
	var room []deletedRun // what all runs of each deletion allow
	for _, r := range runs {
		i := 0
		for ; i < len(all); i++ {
			fits := all[i].Min >= r.low && max(all[i].Max, r.last) <= min(room[i].high, r.high)
			if fits && len(all[i].Selectors) < selectorsMax {
				break
			}
		}
		if i == len(all) {
			all = append(all, tsdb.Deletion{Min: r.first, Max: r.last})
			room = append(room, r)
		}
		all[i].Selectors = append(all[i].Selectors, r.selector)
		all[i].Max = max(all[i].Max, r.last)
		room[i].high = min(room[i].high, r.high)
	}
	return all
}
