package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	promtsdb "github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/varve-db/varve/series"
)

// pairing is a series and time at which the node, the folder or both have a sample.
type pairing struct {
	labels         labels.Labels
	hash           uint64
	hidden, stones tombstones.Intervals
	first          bool // of its series

	at               int64
	period           *period // nil if the time is in none
	inNode, inFolder bool
	differs          bool
	value            uint64 // the node's, if it has one
}

func (s *pairing) gone() bool     { return !s.inFolder && !within(s.stones, s.at) }
func (s *pairing) replaced() bool { return s.differs && !within(s.stones, s.at) }

// side is the node or the folder in a walk.
type side struct {
	cursor
	set    storage.SeriesSet
	labels labels.Labels
	more   bool
	err    error // the first
}

func (s *side) nextSeries() {
	had := s.more
	if s.more = s.set.Next(); !s.more {
		s.err = cmp.Or(s.err, s.set.Err())
		return
	}
	ls := s.set.At().Labels().Copy()
	if had && labels.Compare(s.labels, ls) >= 0 { // A series that is missed would look deleted.
		s.err = cmp.Or(s.err, fmt.Errorf("the series %s is out of order", ls))
	}
	s.labels = ls
}

// nextSample goes to the next sample within a reach.
func (s *side) nextSample(r reach) {
	for s.kind = s.it.Next(); s.kind != chunkenc.ValNone; s.kind = s.it.Next() {
		if r.has(s.it.AtT()) {
			return
		}
	}
	s.err = cmp.Or(s.err, s.it.Err())
}

// folderQuerier returns what Prometheus would answer.
func (c *comparison) folderQuerier(day reach) (storage.Querier, error) {
	var readers []promtsdb.BlockReader
	if c.head != nil {
		readers = append(readers, wholeHead{c.head, day.min, day.max})
	}
	for _, b := range c.from.blocks {
		if b.OverlapsClosedInterval(day.min, day.max) {
			readers = append(readers, b.Block)
		}
	}
	var all []storage.Querier
	for _, r := range readers {
		q, err := blockQuerier(r, day.min, day.max)
		if err != nil {
			return nil, errors.Join(err, storage.NewMergeQuerier(all, nil, storage.ChainedSeriesMerge).Close())
		}
		all = append(all, q)
	}
	return storage.NewMergeQuerier(all, nil, storage.ChainedSeriesMerge), nil
}

// walk visits the samples of both sides, by series and time.
func (c *comparison) walk(ctx context.Context, day reach, visit func(*pairing)) (err error) {
	ours, err := c.node.Querier(day.min, day.max)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ours.Close()) }()
	c.sampled = day.min
	if q, ok := ours.(interface{ Earliest() int64 }); ok {
		c.sampled = q.Earliest()
	}
	theirs, err := c.folderQuerier(day)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, theirs.Close()) }()
	node := &side{set: ours.Select(ctx, true, nil, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, ""))}
	folder := &side{set: theirs.Select(ctx, true, nil, everything...)}
	node.nextSeries()
	folder.nextSeries()
	for (node.more || folder.more) && cmp.Or(node.err, ctx.Err()) == nil {
		s := pairing{labels: node.labels, first: true}
		if !node.more || folder.more && labels.Compare(folder.labels, node.labels) < 0 {
			s.labels = folder.labels
		}
		var present []*side
		for _, one := range []*side{node, folder} {
			if one.more && labels.Equal(one.labels, s.labels) {
				one.it = one.set.At().Iterator(nil)
				one.nextSample(day)
				present = append(present, one)
			}
		}
		c.walkSeries(&s, node, folder, day, visit)
		for _, one := range present {
			one.nextSeries()
		}
	}
	unreadable := folder.err != nil || !folder.more && len(folder.set.Warnings()) > 0
	c.damaged = c.damaged || unreadable // The copy reports it.
	return cmp.Or(node.err, ctx.Err())
}

func (c *comparison) walkSeries(s *pairing, node, folder *side, day reach, visit func(*pairing)) {
	s.hash = hashOf(s.labels)
	s.hidden = c.from.hidden.times(s.labels)
	if len(c.tombstones) > 0 {
		s.stones = c.tombstones[s.labels.String()].times
	}
	var scratch histogram.FloatHistogram
	var p *period
	covered := nowhere
	for ; node.kind != chunkenc.ValNone || folder.kind != chunkenc.ValNone; s.first = false {
		lead := node
		if node.kind == chunkenc.ValNone || folder.kind != chunkenc.ValNone && folder.it.AtT() < node.it.AtT() {
			lead = folder
		}
		s.at = lead.it.AtT()
		s.value = valueBits(lead.it, lead.kind, &scratch)
		s.inNode = lead == node
		s.inFolder = folder.kind != chunkenc.ValNone && folder.it.AtT() == s.at
		inBoth := s.inNode && s.inFolder
		s.differs = inBoth && !node.sameValue(folder.cursor) && !within(s.hidden, s.at)
		if !covered.has(s.at) {
			covered = c.cuts.period(s.at)
			p = c.periods[covered.min]
		}
		s.period = nil
		if p != nil && p.was.First <= s.at && s.at <= p.was.Last {
			s.period = p
		}
		visit(s)
		if s.inNode {
			node.nextSample(day)
		}
		if s.inFolder {
			folder.nextSample(day)
		}
	}
}
