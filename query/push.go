package query

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// Sharded is a view whose series lie in several shards. The engine has parts of queries evaluated there.
type Sharded interface {
	// Evaluators gives each series with samples in [mint, maxt] to one evaluator. Series that differ only in
	// __name__, __type__, __unit__ and le get the same one.
	Evaluators(ctx context.Context, mint, maxt int64) ([]Evaluator, error)
	// Shards says which other series share an evaluator, and what all evaluators can do.
	Shards() exec.Shards
}

// Evaluator is a shard that evaluates some of a view's series.
type Evaluator struct {
	Shard int
	// Run has Engine.Evaluate called there, passes its frames to receive, and returns its error.
	// Several runs may be under way, and receive may block for long.
	Run func(ctx context.Context, request []byte, receive func(frame []byte) error) error
}

// Fetcher is storage that fetches series from shards.
type Fetcher interface {
	// Fetched returns an entry for each shard that has answered reads so far.
	Fetched() []ShardWork
}

// ShardWork is what one shard did for a query.
type ShardWork struct {
	Shard int
	// Plans is how many parts it was sent. Discarded of them had to be repeated in another form.
	Plans, Discarded int
	// Reads is how often the coordinator fetched series or samples from it. Only Explain counts them.
	Reads int
	// Sent and Received are the bytes of the requests and of the replies.
	Sent, Received int64
	// Time adds up how long its parts and reads ran, waits for the coordinator included.
	Time time.Duration
}

// pusher is a coordinator's exec.Pusher for one evaluation of the columnar executor.
type pusher struct {
	evaluation *evaluation
	query      *exec.Query
	watched    *watched // nil if the result is not kept
	pushes     []*push
}

// shards returns the view below the cache's wrappers, nil if this node evaluates all series.
func (v *evaluation) shards() Sharded {
	view := v.view
	if w, ok := view.(*watched); ok {
		view = w.Querier
	}
	if s, ok := view.(sharing); ok {
		view = s.Querier
	}
	view, _ = splitView(view)
	shards, _ := view.(Sharded)
	return shards
}

// build returns the operator for the statement at the steps of grid. stop ends what evaluators still do.
func (v *evaluation) build(q *exec.Query, grid exec.Grid) (op exec.Operator, stop func(), err error) {
	tree := exec.Plan(q, v.statement.Expr, grid, v.engine.options.Claims)
	if v.shards() == nil {
		op, err = exec.FromPlan(q, tree)
		return op, func() {}, err
	}
	p := &pusher{evaluation: v, query: q}
	p.watched, _ = v.view.(*watched)
	op, err = exec.BuildPushed(q, tree, p, v.shards().Shards())
	return op, p.stop, err
}

func (p *pusher) stop() {
	for _, push := range p.pushes {
		push.stop()
		p.evaluation.request.running.addShards(push.shards)
	}
}

// Push implements exec.Pusher.
func (p *pusher) Push(ctx context.Context, n *plan.Node, part exec.Part) (exec.Replies, error) {
	var selector *plan.Selector
	mean := false
	mint, maxt := int64(math.MaxInt64), int64(math.MinInt64)
	n.Walk(func(below *plan.Node) bool {
		if e, ok := below.Expr.(*parser.AggregateExpr); ok && e.Op == parser.AVG {
			mean = true
		}
		if below.Selector == nil {
			return true
		}
		selector = below.Selector
		mint, maxt = min(mint, selector.Mint), max(maxt, selector.Maxt)
		for _, piece := range selector.Pieces {
			if piece.Width > 0 {
				mint = min(mint, piece.Mint-piece.Width-piece.Head)
			}
		}
		return true
	})
	evaluators, err := p.evaluation.shards().Evaluators(ctx, mint, maxt)
	if err != nil {
		return nil, err
	}
	request, err := json.Marshal(p.request(ctx, n, part))
	if err != nil {
		return nil, err
	}
	started := &push{
		budget: &selectorBudget{whole: p.evaluation.budget, matchers: selector.Vector.LabelMatchers}, watched: p.watched,
		streams: make([]stream, len(evaluators)), shards: make([]ShardWork, len(evaluators)), mean: mean,
	}
	started.budget.whole.reading.Store(started.budget)
	if t := p.evaluation.budget.ticket.Load(); t != nil {
		t.pushes.Store(true)
	}
	if !p.evaluation.request.admitted { // A query of a Group shares its memory, so it cannot start again.
		started.budget.work = workPerSeries(mint, maxt)
	}
	ctx, started.cancel = context.WithCancelCause(ctx)
	started.cause = func() error {
		cause := context.Cause(ctx)
		// The largest selections of the evaluators may be those of different selectors. Chains count each selector by itself.
		if _, over := errors.AsType[*LimitError](cause); over && part.Combines {
			return exec.ErrNotCombined
		}
		return cause
	}
	p.pushes = append(p.pushes, started)
	for k, evaluator := range evaluators {
		started.streams[k].frames = make(chan []byte, 1)
		started.running.Go(func() { started.run(ctx, k, evaluator, request) })
	}
	return started, nil
}

func (p *pusher) request(ctx context.Context, n *plan.Node, part exec.Part) pushRequest {
	q, budget := p.query, p.evaluation.budget
	_, filter := splitSource(p.evaluation.from)
	r := pushRequest{
		Plan: n.Encode(), Lookback: q.Lookback, DelayedNames: q.DelayedNames, StartTimestamps: q.StartTimestamps, Steps: len(q.PerStep),
		SamplesMax: q.SamplesMax, SeriesMax: budget.seriesMax, BytesMax: budget.bytesMax,
		Watch: p.watched != nil, Ordered: p.watched != nil && p.watched.ordered, Filter: filter.Selectors(), Part: part,
	}
	if deadline, ok := ctx.Deadline(); ok {
		r.Timeout = max(time.Until(deadline), 1)
	}
	return r
}

// push is one part of a plan at all its evaluators. A goroutine for each reads a frame ahead, and
// charges what the evaluator reports. The first that exceeds a limit stops all.
type push struct {
	budget  *selectorBudget
	watched *watched
	cancel  context.CancelCauseFunc
	cause   func() error
	running sync.WaitGroup
	streams []stream
	shards  []ShardWork
	mean    bool // the part has an avg
}

// stream is the reply of one evaluator.
type stream struct {
	frames  chan []byte
	err     error // set before frames is closed
	used    usage // charged so far
	weighed int64 // series that count as work
	held    int64 // bytes of the frame that the executor reads
}

func (p *push) run(ctx context.Context, k int, evaluator Evaluator, request []byte) {
	s, work := &p.streams[k], &p.shards[k]
	*work = ShardWork{Shard: evaluator.Shard, Plans: 1, Sent: int64(len(request))}
	began := time.Now()
	defer close(s.frames)
	s.err = evaluator.Run(ctx, request, func(frame []byte) error {
		work.Received += int64(len(frame))
		rest, err := p.charge(s, frame)
		if err != nil {
			p.cancel(err)
		}
		if err != nil || len(rest) == 0 {
			return err
		}
		p.budget.whole.memory.Add(int64(len(rest)))
		select {
		case s.frames <- slices.Clone(rest):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	work.Time = time.Since(began)
	if _, over := errors.AsType[*LimitError](s.err); over {
		p.cancel(s.err)
	}
}

// charge adds what an evaluator has used since its last frame to the query's budget, and returns the rest of the frame.
func (p *push) charge(s *stream, frame []byte) (rest []byte, err error) {
	before := s.used
	if s.used, rest, err = cutUsage(frame); err != nil {
		return nil, err
	}
	if s.used.dependent && p.watched != nil {
		p.watched.dependent.Store(true)
	}
	b := p.budget
	b.whole.series.Add(s.used.series - before.series)
	overBytes := b.whole.chargeBytes(s.used.bytes-before.bytes, b.matchers)
	if err := b.within(b.charged.Add(s.used.selected - before.selected)); err != nil {
		return nil, fmt.Errorf("expanding series: %w", err)
	}
	// A frame without rows comes from a part that takes long, or waits for its turn. A quicker part needs no turn here.
	if len(rest) == 0 && overBytes == nil {
		more := s.used.series - s.weighed
		s.weighed = s.used.series
		if !b.whole.ticket.Load().tryWork(more * b.work) {
			return nil, errNoTurn
		}
	}
	return rest, overBytes
}

// Evaluators implements exec.Replies.
func (p *push) Evaluators() int { return len(p.streams) }

// Next implements exec.Replies.
func (p *push) Next(evaluator int) ([]byte, error) {
	s := &p.streams[evaluator]
	frame, ok := <-s.frames
	p.budget.whole.memory.Give(s.held)
	s.held = int64(len(frame))
	switch {
	case p.cause() != nil:
		return nil, p.cause()
	case ok:
		return frame, nil
	case errors.Is(s.err, io.EOF): // It must not pass for the end.
		return nil, io.ErrUnexpectedEOF
	}
	return nil, cmp.Or(s.err, io.EOF)
}

// Discard implements exec.Replies.
func (p *push) Discard() {
	// The next plan rounds a mean differently, also at steps that did not need it. So the steps depend on each other.
	if p.mean && p.watched != nil {
		p.watched.dependent.Store(true)
	}
	p.stop()
	for k := range p.streams {
		p.budget.whole.series.Add(-p.streams[k].used.series)
		p.budget.whole.bytes.Add(-p.streams[k].used.bytes)
		p.shards[k].Discarded++
	}
}

func (p *push) stop() {
	p.cancel(nil)
	p.running.Wait()
}

// addShards adds to what the shards did for the query.
func (q *running) addShards(shards []ShardWork) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shards = AddWork(q.shards, shards...)
}

// AddWork adds work to sums, which have one entry for each shard, ascending.
func AddWork(sums []ShardWork, work ...ShardWork) []ShardWork {
	for _, s := range work {
		at, found := slices.BinarySearchFunc(sums, s.Shard, func(known ShardWork, shard int) int { return known.Shard - shard })
		if !found {
			sums = slices.Insert(sums, at, ShardWork{Shard: s.Shard})
		}
		sum := &sums[at]
		sum.Reads += s.Reads
		sum.Plans += s.Plans
		sum.Discarded += s.Discarded
		sum.Sent += s.Sent
		sum.Received += s.Received
		sum.Time += s.Time
	}
	return sums
}
