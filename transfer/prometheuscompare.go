package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promtsdb "github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/varve-db/varve/tsdb"
)

// Before a later copy, a comparison reads the node and the folder side by side, a day at a time:
//
//  1. It counts, for each period that has changed, the samples that both have and those that only the node has.
//  2. If these add up to the tally of the earlier copies, the node has no sample of its own in the period.
//     So each sample that Prometheus lacks, or has with another value, was copied.
//  3. Such a sample is deleted, unless Prometheus may have lost it by retention or damage: see proves.
//     What is not proven is kept and reported.

const (
	// comparisonName counts the crashes of a comparison in state.Begun.
	comparisonName = "comparison"
	// rangesMax bounds state.Unrepeated.
	rangesMax = 1000
)

// comparisonDue reports whether Prometheus has run since the last comparison. There may be no part to copy.
func (s *state) comparisonDue() bool { return s.Compared == "" && len(s.Censuses)+len(s.Before) > 0 }

// period is what a comparison finds in the times of one tally.
type period struct {
	was      tally // what was copied
	both     tally // of that, what Prometheus has; the node has it too, or has deleted it
	replaced tally // what Prometheus has with another value
	stoned   tally // what only the node has, within tombstones
	gone     tally // what only the node has, without a tombstone
	fresh    tally // what only Prometheus has

	copied, deleted, doubtful bool // the verdict: all was copied; gone was deleted; gone is to be listed
}

// comparison compares the samples of the node with those of a folder.
type comparison struct {
	node       Eraser
	from       *prometheusTSDB
	head       *promtsdb.Head // may be nil
	cuts       cuts
	oldest     int64
	sampled    int64             // Before it, the node may have only windows of the day at hand.
	periods    map[int64]*period // by the key of their tally
	tombstones stones
	uncopied   tally // what the day at hand has within tombstones, and in no period
	damaged    bool  // The folder, or an earlier copy, has shown damage.

	proven, doubted stones
	ranges          []TakeoverRange // of doubted
	listed          int             // ranges in doubted
	unlisted        int
	lost, warnings  []Loss
}

func newComparison(node Destination, from *prometheusTSDB, at cuts, copied tallies) *comparison {
	c := &comparison{
		node: node, from: from, cuts: at, oldest: node.Oldest(),
		periods: map[int64]*period{}, proven: stones{}, doubted: stones{},
	}
	for key, t := range copied {
		c.periods[key] = &period{was: t}
	}
	return c
}

// run compares the periods, and the times of the parts that are to be copied. It is given up as a part is.
func (c *comparison) run(ctx context.Context, changed []Part, s *state) (err error) {
	if s.Begun[comparisonName] >= crashesMax {
		c.giveUp()
		return nil
	}
	s.Begun[comparisonName]++
	if err := s.save(); err != nil {
		return err
	}
	c.damaged = len(c.from.damaged) > 0 || slices.ContainsFunc(s.Lost, func(l Loss) bool { return l.Damaged != "" })
	c.listed = len(s.Unrepeated)
	if slices.ContainsFunc(changed, func(p Part) bool { return p.index == partHead }) {
		var mended bool
		c.head, mended, err = c.from.loadHead(batchSink(nil)) // The copy reports damage.
		c.damaged = c.damaged || mended
	}
	if err == nil {
		err = c.compareDays(ctx, changed)
	}
	if c.head != nil {
		err = errors.Join(err, c.head.Close())
	}
	delete(s.Begun, comparisonName)
	return errors.Join(err, s.save())
}

func (c *comparison) giveUp() {
	lost := Loss{Reason: reasonNotCompared, N: 1, Example: fmt.Sprintf(
		"the process ended %d times while it compared its samples with Prometheus's, and may need more memory", crashesMax) + deleteToo}
	for _, key := range slices.Sorted(maps.Keys(c.periods)) {
		lost.When = joinTimes(lost.When, c.periods[key].was.when())
	}
	c.lost = []Loss{lost}
}

func (c *comparison) compareDays(ctx context.Context, changed []Part) error {
	days := map[string]reach{}
	include := func(from, to int64) {
		for _, d := range daysOf(from, to) {
			days[d.Name] = cmp.Or(days[d.Name], nowhere).with(d.from).with(d.to)
		}
	}
	for _, p := range c.periods {
		include(p.was.First, p.was.Last)
	}
	for _, p := range changed {
		if p.day {
			include(p.from, p.to)
		}
	}
	if c.head != nil {
		times, err := wholeHead{c.head, c.oldest, math.MaxInt64}.times(ctx)
		if err != nil {
			return err
		}
		include(times.min, times.max)
	}
	for _, name := range slices.Sorted(maps.Keys(days)) {
		if err := c.compareDay(ctx, days[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return c.nameDoubted(ctx)
}

func (c *comparison) compareDay(ctx context.Context, day reach) error {
	if err := c.walk(ctx, day, c.count); err != nil {
		return err
	}
	c.deletesOwn(c.uncopied)
	c.uncopied = tally{}
	var want tally
	again := false
	for _, key := range slices.Sorted(maps.Keys(c.periods)) {
		p := c.periods[key]
		if !day.has(p.was.First) {
			continue
		}
		c.judge(p)
		if p.copied {
			want = want.plus(p.replaced)
		}
		if p.deleted {
			want = want.plus(p.gone)
		}
		again = again || p.doubtful || p.replaced.N > 0
	}
	if !again && want.N == 0 {
		return nil
	}
	runs := &runFinder{c: c}
	if err := c.walk(ctx, day, runs.take); err != nil {
		return err
	}
	runs.end()
	if runs.found.Values != want.Values {
		return errors.New("the node has received samples of that day meanwhile")
	}
	return nil
}

// count is the first pass.
func (c *comparison) count(s *pairing) {
	p := s.period
	switch {
	case p == nil:
		if s.replaced() {
			c.conflict(s)
		} else if !s.inFolder && !s.gone() {
			c.uncopied.count(s.hash, s.at, s.value)
		}
	case s.replaced():
		p.replaced.count(s.hash, s.at, s.value)
	case s.gone():
		p.gone.count(s.hash, s.at, s.value)
	case !s.inFolder:
		p.stoned.count(s.hash, s.at, s.value)
	case s.inNode || s.at < c.oldest || within(s.hidden, s.at):
		p.both.count(s.hash, s.at, s.value)
	default:
		p.fresh.count(s.hash, s.at, s.value)
	}
}

func (c *comparison) conflict(s *pairing) {
	l := Loss{Reason: reasonConflict, N: 1, When: tally{First: s.at, Last: s.at}.when()}
	if !slices.ContainsFunc(c.lost, func(l Loss) bool { return l.Reason == reasonConflict }) {
		l.Example = fmt.Sprintf("%s%s has another value here than in Prometheus at %s", conflictRule, s.labels, timeText(s.at))
	}
	c.lost = withLosses(c.lost, l)
}

// deletesOwn tells of samples within tombstones that need not be copies. A deletion names series and times, so they go too.
func (c *comparison) deletesOwn(t tally) {
	if t.N == 0 {
		return
	}
	c.warnings = withLosses(c.warnings, Loss{Reason: "deleted_with_prometheus", N: t.N, When: t.when(), Example: "a deletion in " +
		"Prometheus covers samples that Varve may have received itself, and they are deleted too: see /api/v1/admin/deletions"})
}

// judge gives a period its verdict, and reports what stays different.
func (c *comparison) judge(p *period) {
	left := p.both.plus(p.replaced)
	all := left.plus(p.gone)
	p.copied = all.Values == p.was.Values || all.plus(p.stoned).Values == p.was.Values
	intact := !p.was.Unsure && (left.Sum == p.was.Sum || left.plus(p.stoned).Sum == p.was.Sum)
	if all.plus(p.stoned).Values != p.was.Values && left.plus(p.stoned).Sum != p.was.Sum {
		c.deletesOwn(p.stoned)
	}
	found := Loss{N: p.gone.N, When: p.was.when()}
	switch {
	case intact: // The node has received the rest itself.
	case p.gone.N == 0:
		if p.was.First < c.sampled && (p.was.Unsure || left.plus(p.fresh).Sum != p.was.Sum) {
			found.Reason = reasonNotCompared
			found.N = 1
			found.Example = "Prometheus's samples differ from the last copy, of which only downsampled data may be left here" + deleteToo
			c.warnings = withLosses(c.warnings, found)
		}
	case p.was.Last < c.begin():
		found.Reason = "expired_in_prometheus"
		found.Example = "Prometheus's data begins later than at the last copy, as its retention would explain" + deleteToo
		c.warnings = withLosses(c.warnings, found)
	case c.proves(p):
		p.deleted = true
	case p.copied || left.N < p.was.N && !p.was.Unsure:
		p.doubtful = true
		found.Reason = reasonDeleted
		found.Example = "Prometheus lacks samples that were copied before; they are kept, because it may have lost them " +
			"without a deletion, or Varve may have received some of them itself" + deleteListed
		c.lost = withLosses(c.lost, found)
	default:
		p.doubtful = true
		found.Reason = reasonChanged
		found.Example = "Prometheus lacks samples that Varve has either received itself or copied before" + deleteListed
		c.warnings = withLosses(c.warnings, found)
	}
}

// The findings whose samples are in state.Unrepeated.
const (
	reasonDeleted = "deleted_in_prometheus"
	reasonChanged = "changed_in_prometheus"
	deleteListed  = ": if you deleted them in Prometheus, pass the ranges under unrepeated to delete_series"
)

// begin returns the time at which Prometheus's data begins, but for late samples in the head.
func (c *comparison) begin() int64 {
	first := int64(math.MaxInt64)
	if len(c.from.blocks) > 0 {
		first = c.from.blocks[0].from
	} else if c.head != nil {
		first = c.head.MinTime()
	}
	return first
}

// proves reports whether only a deletion can have taken the samples that are gone. Retention, users and repairs
// remove whole blocks or pieces of the log. So all samples must be from one block, of which others are left in a block.
func (c *comparison) proves(p *period) bool {
	covers := func(b *block) bool { return b.from <= p.was.First && p.was.Last < b.to }
	trusted := p.copied && !c.damaged
	ofOneBlock := !p.was.Head && !p.was.Mixed
	othersLeft := p.both.N > 0 && slices.ContainsFunc(c.from.blocks, covers)
	return trusted && ofOneBlock && othersLeft
}

// runFinder is the second pass. It finds the runs of samples that are deleted or listed.
type runFinder struct {
	c     *comparison
	found tally // what is deleted

	labels  labels.Labels // of the run at hand
	times   tombstones.Interval
	open    bool
	certain bool
}

func (f *runFinder) take(s *pairing) {
	p := s.period
	deleted := p != nil && s.gone() && p.deleted
	replaced := p != nil && s.replaced() && p.copied
	certain := deleted || replaced
	doubtful := p != nil && s.gone() && p.doubtful
	if p != nil && s.replaced() && !p.copied {
		f.c.conflict(s)
	}
	inRun := certain || doubtful
	if s.first || certain != f.certain || !inRun {
		f.end()
	}
	if certain {
		f.found.count(s.hash, s.at, s.value)
	}
	if !f.open && (certain || doubtful) {
		f.labels = s.labels
		f.times.Mint = s.at
		f.certain = certain
		f.open = true
	}
	f.times.Maxt = s.at
}

func (f *runFinder) end() {
	switch {
	case !f.open:
	case f.certain:
		f.c.proven.add(f.labels, tombstones.Intervals{f.times})
	case f.c.listed < rangesMax:
		f.c.doubted.add(f.labels, tombstones.Intervals{f.times})
		f.c.listed++
	default:
		f.c.unlisted++
	}
	f.open = false
}

// nameDoubted gives each doubted range a selector that finds no other series.
func (c *comparison) nameDoubted(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(c.doubted)) {
		one := c.doubted[key]
		runs, err := appendRuns(ctx, c.node, nil, one)
		if err != nil {
			return err
		}
		if len(runs) == 0 { // They have just expired.
			continue
		}
		match := tsdb.SelectorText(runs[0].selector[1:]) // without the matcher repeated
		for _, times := range one.times {
			c.ranges = append(c.ranges, TakeoverRange{match, timeText(times.Mint), timeText(times.Maxt)})
		}
	}
	return nil
}

// report adds the findings to a state.
func (c *comparison) report(s *state) {
	s.Lost = withLosses(s.Lost, c.lost...)
	s.Warnings = withLosses(s.Warnings, c.warnings...)
	s.Unrepeated = append(s.Unrepeated, c.ranges...)
	s.Unlisted += c.unlisted
	delete(s.Begun, comparisonName)
}

// kept cuts the tallies of what was copied to the samples that Prometheus still has.
func (c *comparison) kept(all tallies) tallies {
	for key, p := range c.periods {
		delete(all, key)
		if t := p.both.plus(p.replaced); !t.empty() {
			t.Head, t.Mixed = p.was.Head, p.was.Mixed
			all[key] = t
		}
	}
	return all
}

// settle ends the findings of state.Unrepeated once the node has none of those samples.
func (t *Takeover) settle(ctx context.Context, s *state) error {
	if len(s.Unrepeated) == 0 || s.Unlisted > 0 {
		return nil
	}
	for _, r := range slices.Backward(s.Unrepeated) {
		if found, err := r.stored(ctx, t.to); found || err != nil {
			return err
		}
	}
	s.Unrepeated = nil
	s.Lost = slices.DeleteFunc(s.Lost, func(l Loss) bool { return l.Reason == reasonDeleted })
	s.Warnings = slices.DeleteFunc(s.Warnings, func(l Loss) bool { return l.Reason == reasonChanged })
	t.update(func(status *TakeoverStatus) {
		listed := func(l TakeoverLoss) bool { return l.Reason == reasonDeleted || l.Reason == reasonChanged }
		status.Unrepeated = nil
		status.Lost = slices.DeleteFunc(slices.Clone(status.Lost), listed)
		status.Warnings = slices.DeleteFunc(slices.Clone(status.Warnings), listed)
	})
	return s.save()
}

func (r TakeoverRange) parse() (selectors [][]*labels.Matcher, times reach, err error) {
	selectors, err = ParseSelectors([]string{r.Match})
	start, badStart := time.Parse(time.RFC3339Nano, r.Start)
	end, badEnd := time.Parse(time.RFC3339Nano, r.End)
	return selectors, reach{start.UnixMilli(), end.UnixMilli()}, errors.Join(err, badStart, badEnd)
}

// stored reports whether the node has a sample in the range.
func (r TakeoverRange) stored(ctx context.Context, node Eraser) (_ bool, err error) {
	selectors, times, err := r.parse()
	if err != nil {
		return true, nil // The finding stays.
	}
	q, err := node.Querier(times.min, times.max)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	one := side{set: q.Select(ctx, true, nil, selectors[0]...)}
	for one.nextSeries(); one.more; one.nextSeries() {
		one.it = one.set.At().Iterator(nil)
		if one.nextSample(times); one.kind != chunkenc.ValNone {
			return true, nil
		}
	}
	return false, one.err
}
