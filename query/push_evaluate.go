package query

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

// pushRequest is what a coordinator sends to each evaluator, as JSON. Its options and limits replace the evaluator's.
type pushRequest struct {
	Plan     plan.Encoded
	Lookback int64
	Timeout  time.Duration

	SamplesMax, SeriesMax, BytesMax int64
	DelayedNames, StartTimestamps   bool `json:",omitempty"`
	// Steps is for how many steps the samples are counted one by one.
	Steps int `json:",omitempty"`
	// Watch asks whether the result may be kept; see watched.
	Watch, Ordered bool `json:",omitempty"`
	// Filter has the selectors of the coordinator's filter.
	Filter []string  `json:",omitempty"`
	Part   exec.Part `json:",omitzero"`
}

// decodeRequest refuses unknown fields: to ignore one might change the answer.
func decodeRequest(request []byte) (r pushRequest, n *plan.Node, err error) {
	decoder := json.NewDecoder(bytes.NewReader(request))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return r, nil, fmt.Errorf("%w: %w", plan.ErrCorrupt, err)
	}
	n, err = r.Plan.Decode()
	return r, n, err
}

// usage is what an evaluator has used so far. It heads every frame, as four uvarints. A frame of package exec may follow.
type usage struct {
	series    int64 // of all selections
	selected  int64 // series of the largest selection, for which the limit counts
	bytes     int64
	dependent bool
}

func (u usage) append(dst []byte) []byte {
	dependent := int64(0)
	if u.dependent {
		dependent = 1
	}
	for _, n := range []int64{u.series, u.selected, u.bytes, dependent} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

func cutUsage(frame []byte) (u usage, rest []byte, err error) {
	r := fields.New(frame)
	u = usage{series: int64(r.Uvarint()), selected: int64(r.Uvarint()), bytes: int64(r.Uvarint()), dependent: r.Uvarint() != 0}
	if r.Bad() {
		return usage{}, nil, errors.New("a frame of a shard does not say what it has used")
	}
	return u, r.Rest(), nil
}

// reportEvery is how often an evaluator without rows to send reports its usage.
const reportEvery = 100 * time.Millisecond

// Evaluate computes a part of a coordinator's query over the series of from. A frame is valid until send returns.
//
// Such parts have slots and a queue of their own, and give up their slot while send blocks.
// So a part never waits for a coordinator that waits for it.
func (e *Engine) Evaluate(ctx context.Context, from exec.Querier, request []byte, send func(frame []byte) error) error {
	r, n, err := decodeRequest(request)
	if err != nil {
		return err
	}
	if len(r.Filter) > 0 {
		filter, err := restrict.Parse(r.Filter...)
		if err != nil {
			return fmt.Errorf("%w: %w", plan.ErrCorrupt, err)
		}
		from = filterView(from, filter)
	}
	timeout := e.options.Timeout
	if r.Timeout > 0 {
		timeout = r.Timeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s := &serving{ticket: ticket{part: true}, send: send, budget: NewBudget(r.BytesMax, r.SeriesMax)}
	s.watched = &watched{Querier: from, ordered: r.Ordered}
	s.budget.memory = e.memory.Open(ctx.Done())
	defer s.budget.memory.Close()
	if err := s.ticket.enter(ctx, e.pushed, s.budget.memory); err != nil {
		return err
	}
	defer s.ticket.leave()
	s.budget.ticket.Store(&s.ticket)
	defer s.reportUntil()()

	err = s.query(e, r).Serve(series.WithBudget(ctx, s.budget), n, r.Part, s.sendRows)
	if fault, ok := errors.AsType[*exec.PanicError](err); ok {
		e.options.Logger.Error("query panicked", "query", n.Expr.String(), "err", err, "stack", fault.Stack)
	}
	if errors.Is(err, memory.ErrEnded) {
		err = ctx.Err()
	}
	return atPhase(inMemory(s.budget.samples(int(r.SamplesMax), err)), "expression evaluation")
}

// serving is a pushed part at its evaluator.
type serving struct {
	ticket     ticket
	budget     *Budget
	watched    *watched
	selecting  sync.Mutex // is held while selections is replaced
	selections atomic.Pointer[[]*selectorBudget]

	sending  chan struct{} // is full while send runs, and guards the fields below
	send     func(frame []byte) error
	frame    []byte
	reported usage
}

func (s *serving) query(e *Engine, r pushRequest) *exec.Query {
	q := &exec.Query{
		From: s.watched.Querier, Lookback: r.Lookback, DelayedNames: r.DelayedNames, StartTimestamps: r.StartTimestamps,
		SamplesMax: r.SamplesMax, Memory: s.budget.memory, Extra: e.slots, Charge: s.charge,
	}
	q.Windows.From, _ = q.From.(exec.Windowed)
	if r.Watch {
		q.From = s.watched
		q.Windows.From = watchedWindows{q.Windows.From, s.watched}
	}
	if r.Steps > 0 {
		q.PerStep = make([]int64, min(r.Steps, max(r.Plan.Grid.Count(), 0)))
	}
	return q
}

// charge returns the context for one selection.
func (s *serving) charge(ctx context.Context, vs *parser.VectorSelector, mint, maxt int64) context.Context {
	s.selecting.Lock()
	defer s.selecting.Unlock()
	all := []*selectorBudget{{whole: s.budget, matchers: vs.LabelMatchers, work: workPerSeries(mint, maxt)}}
	if before := s.selections.Load(); before != nil {
		all = append(all, *before...)
	}
	s.selections.Store(&all)
	return series.WithBudget(ctx, all[0])
}

func (s *serving) usage() usage {
	u := usage{series: s.budget.Series(), bytes: s.budget.Bytes(), dependent: s.watched.dependent.Load()}
	if all := s.selections.Load(); all != nil {
		for _, b := range *all {
			u.selected = max(u.selected, b.charged.Load())
		}
	}
	return u
}

// reportUntil reports the usage when it has changed, until stop is called.
func (s *serving) reportUntil() (stop func()) {
	s.sending = make(chan struct{}, 1)
	done := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		ticker := time.NewTicker(reportEvery)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				_ = s.sendFrame(nil) // the next rows meet the error again
			}
		}
	})
	return func() {
		close(done)
		reporter.Wait()
	}
}

func (s *serving) sendFrame(rows []byte) error {
	s.sending <- struct{}{}
	defer func() { <-s.sending }()
	used := s.usage()
	if len(rows) == 0 && used == s.reported {
		return nil
	}
	s.reported = used
	s.frame = append(used.append(s.frame[:0]), rows...)
	return s.send(s.frame)
}

// sendRows sends a frame of the executor, without a slot.
func (s *serving) sendRows(rows []byte) error {
	return s.ticket.whileSending(func() error { return s.sendFrame(rows) })
}
