package tsdb

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// KeyRange is the keys from one to another, both included.
type KeyRange struct{ From, To []byte }

// Loss is what is gone of a partition, at one resolution.
type Loss struct {
	Tenant     series.TenantID `json:"tenant"`
	Name       string          `json:"name"` // of the tenant; Settle leaves it to its caller
	From       time.Time       `json:"from"`
	To         time.Time       `json:"to"`
	Resolution string          `json:"resolution"` // "raw", or the width of downsampled windows
	Samples    uint64          `json:"samples"`
	Exemplars  uint64          `json:"exemplars"`
	// Whole is set if nothing of some generation is left; nobody knows how much it held.
	Whole bool `json:"whole"`
	// Uncounted is set if more than Samples may be gone.
	Uncounted bool `json:"uncounted"`
	// Left is how many samples or windows the summaries still count.
	Left uint64 `json:"left"`
	// Metrics are known to lack samples, at most lossMetricsMax. Others may lack some too.
	Metrics []string `json:"metrics"`
}

// String says what is gone of a partition.
func (l Loss) String() string {
	unit := "samples"
	if l.Resolution != "raw" {
		unit = "windows of " + l.Resolution
	}
	what := fmt.Sprintf("%d %s", l.Samples, unit)
	switch {
	case l.Uncounted && l.Left == 0:
		what = "all " + unit
	case l.Uncounted && l.Samples > 0:
		what = "at least " + what
	case l.Uncounted:
		what = "an unknown number of " + unit
	}
	if l.Exemplars > 0 {
		what += " and " + readable.Plural(int64(l.Exemplars), "exemplar")
	}
	if len(l.Metrics) > 0 && l.Left > 0 {
		what += ", among them of " + strings.Join(l.Metrics, ", ")
	}
	return fmt.Sprintf("tenant %d (%s), %s: %s", l.Tenant, cmp.Or(l.Name, "name unknown"), l.From.Format("2006-01-02 15:04"), what)
}

const lossMetricsMax = 1000

// Lacking returns the ranges of the generations whose rows are missing or make no sense, in a store whose files are whole.
// Discarded partitions count too, because a flush that went with its summary leaves no trace.
func Lacking(ctx context.Context, store kv.Reader, discarded []PartitionKey) (gone []KeyRange, err error) {
	listed, err := block.List(ctx, store, func([]byte, error) {})
	if err != nil {
		return nil, err
	}
	lacks := func(id block.ID) {
		if !id.IsMonth() { // A month is a copy.
			gone = append(gone, KeyRange{id.Prefix(), append(id.Prefix(), math.MaxUint8)})
		}
	}
	for _, g := range listed.Damaged {
		lacks(g.ID)
	}
	for _, g := range listed.Readable {
		found, err := block.Verify(ctx, store, g.ID, nil)
		if err != nil {
			return nil, err
		}
		if found.Damaged > 0 || !found.Readable || slices.Contains(discarded, keyOf(g.ID)) {
			lacks(g.ID)
		}
	}
	return gone, nil
}

// lose returns the loss of a generation's partition and resolution, which is listed from then on.
func (s *settlement) lose(id block.ID) *Loss {
	id.Shard, id.Generation = 0, 0
	if s.lost[id] == nil {
		from := time.UnixMilli(id.Start).UTC()
		to := from.Add(s.db.options.Width)
		s.lost[id] = &Loss{Tenant: id.Tenant, From: from, To: to, Resolution: resolutionText(id), Metrics: []string{}}
	}
	return s.lost[id]
}

// losses returns them in the order of their keys.
func (s *settlement) losses() (lost []Loss, err error) {
	v, err := s.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.db.current.Release(v)
	for _, g := range v.All() {
		if l := s.lost[block.ID{Tenant: g.ID.Tenant, Resolution: g.ID.Resolution, Start: g.ID.Start}]; l != nil {
			for _, f := range g.Flushes {
				l.Left += f.Samples
			}
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(s.lost), func(a, b block.ID) int { return bytes.Compare(a.Prefix(), b.Prefix()) }) {
		l := *s.lost[id]
		l.Uncounted = l.Uncounted || l.Whole
		lost = append(lost, l)
	}
	return lost, nil
}

// touched reports whether rows in [lower, upper) may be gone.
func (s *settlement) touched(lower, upper []byte) bool {
	return slices.ContainsFunc(s.gone, func(r KeyRange) bool { return bytes.Compare(r.From, upper) < 0 && bytes.Compare(lower, r.To) <= 0 })
}

// unlistUnreadable takes generations out of the directory whose summaries are gone. One without
// any row is a loss if rows of partitions may be missing: a single block can hold many days.
// Otherwise it was removed long ago, and the directory has lost the record of that.
func (s *settlement) unlistUnreadable(ctx context.Context, rowsMissing bool) error {
	var batch kv.Batch
	for _, id := range s.db.readable.Unreadable {
		lost := rowsMissing
		rows := block.Rows{Reader: s.db.store, Damaged: func([]byte, error) { lost = true }}
		err := rows.Walk(ctx, id.Prefix(), func(_, _ []byte) ([]byte, error) {
			lost = true
			return append(id.Prefix(), math.MaxUint8), nil // one is enough
		})
		if err != nil {
			return err
		}
		if lost {
			s.lose(id).Whole = true
		}
		batch.Delete(id.DirectoryKey())
	}
	s.db.readable.Unreadable = nil
	if len(batch.Ops()) == 0 {
		return nil
	}
	return s.db.store.Apply(&batch, kv.Sync)
}

// settlePartitions writes those anew that lack something, and notes what is gone.
func (s *settlement) settlePartitions(ctx context.Context) error {
	damaged, err := s.verify(ctx)
	if err != nil {
		return err
	}
	// Samples of the log would be counted as copies of those that are gone.
	if err := s.db.Flush(ctx); err != nil {
		return err
	}
	s.db.flushMu.Lock() // No copy may join a generation that goes.
	s.db.generations.close(func(*openGeneration) bool { return true })
	s.db.flushMu.Unlock()
	for _, p := range damaged {
		if err := s.rewrite(ctx, p); err != nil {
			return fmt.Errorf("write partition of tenant %d from %s anew: %w", p.Tenant, formatTime(p.Start), err)
		}
	}
	return s.noteVanished()
}

// verify checks all generations, and returns the partitions whose samples are damaged. It drops
// damaged windows that can be made again.
func (s *settlement) verify(ctx context.Context) (damaged []view.Partition, err error) {
	v, err := s.db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.db.current.Release(v)
	remade := map[block.ID]bool{}
	for _, g := range v.All() {
		found, err := block.Verify(ctx, s.db.store, g.ID, nil)
		if err != nil {
			return nil, err
		}
		summary := g.Flushes[0]
		// A flush that went with its summary leaves no trace, or rows that nothing counts.
		if summary.Sealed == nil && s.touched(g.ID.SummarySpan()) {
			s.lose(g.ID).Uncounted = true
		}
		switch d := summary.Derived; {
		case found.Damaged == 0 && found.Readable:
		case d == nil:
			if !slices.Contains(damaged, g.Partition()) {
				damaged = append(damaged, g.Partition())
			}
		case d.Partial || d.Mixed || len(g.Partition().Of(v.Generations)) == 0:
			s.lose(g.ID).Uncounted = true
		default:
			remade[g.ID] = true
		}
	}
	s.db.dropMu.Lock()
	defer s.db.dropMu.Unlock()
	_, err = s.db.dropGenerations(func(g *view.Generation) bool { return remade[g.ID] }, func(*kv.Batch) {})
	return damaged, err
}

// noteVanished notes the partitions at the ends of what is gone, if nothing of them is left. Only
// their keys tell of them where the directory is damaged too.
func (s *settlement) noteVanished() error {
	v, err := s.db.current.Acquire()
	if err != nil {
		return err
	}
	defer s.db.current.Release(v)
	for _, r := range s.gone {
		for _, key := range [][]byte{r.From, r.To} {
			id, ok := block.IDOf(key)
			p := view.Partition{Tenant: id.Tenant, Start: id.Start}
			if ok && !id.IsMonth() && len(p.Of(v.Generations))+len(p.Of(v.Derived)) == 0 {
				s.lose(id).Whole = true
			}
		}
	}
	return nil
}
