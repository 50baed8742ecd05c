package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/gap"
)

var epoch = time.Unix(1_800_000_000, 0).UTC()

func clock(at time.Time) string { return at.Sub(epoch).String() }

// rule is a recording that reads a range of one metric.
type rule struct {
	name, reads     string
	width           time.Duration
	alerted, faulty bool
}

type result struct {
	name string
	at   time.Time
}

// world is a group with its node. It uses a Schedule as package rules does.
type world struct {
	*Schedule
	now, started time.Time
	interval     time.Duration
	defined      []rule
	gaps         []gap.Gap

	sharded, writesFail, deposed bool
	// takes is how long a step lasts. peers is how long the next step waits for other regions.
	takes, peers time.Duration

	// These fields outlast a restart.
	results       map[result]bool
	losses        []Loss
	storedBacklog Backlog
	storedDue     time.Time

	story *strings.Builder // may be nil
}

func newWorld(interval time.Duration, sharded bool, rules []rule) *world {
	w := &world{now: epoch, interval: interval, sharded: sharded, defined: rules, results: map[result]bool{}}
	w.start()
	return w
}

func (w *world) Gaps() []gap.Gap              { return w.gaps }
func (w *world) Alerted(i int) bool           { return w.defined[i].alerted }
func (w *world) HandedOver(at time.Time) bool { return w.sharded && at.Before(w.started) }

func (w *world) Reads(i int, at time.Time, g *gap.Gap) bool {
	r := w.defined[i]
	return g.Allows("__name__", r.reads) && g.Meets(gap.Selection{Min: at.Add(-r.width).UnixMilli() + 1, Max: at.UnixMilli()})
}

func (w *world) Sources(i int, _ time.Time) (own []int, behind bool) {
	if source := indexOf(w.defined, w.defined[i].reads); source >= 0 {
		own = []int{source}
	}
	return own, false
}

func indexOf(rules []rule, name string) int {
	return slices.IndexFunc(rules, func(r rule) bool { return r.name == name })
}

func (w *world) wanted() Plan {
	p := Plan{Interval: w.interval}
	for _, r := range w.defined {
		p.Records = append(p.Records, r.name)
	}
	return p
}

func (w *world) start() {
	w.started = w.now
	w.deposed = false
	w.Schedule = New(w, Options{WarmUp: 20 * time.Second, Tolerance: time.Minute})
	w.Replan(w.wanted(), nil)
	w.Restore(w.now, w.storedBacklog)
	if w.sharded {
		w.Inherit(w.storedDue)
	}
}

func (w *world) reload(rules []rule) {
	var predecessors []int
	for _, r := range rules {
		predecessors = append(predecessors, indexOf(w.defined, r.name))
	}
	w.defined = rules
	w.Replan(w.wanted(), predecessors)
}

// open adds a filling gap of the metric m.
func (w *world) open(cause gap.Cause, until time.Time) {
	w.gaps = append(w.gaps, gap.Gap{Cause: cause, State: gap.Filling, Opened: w.now, Max: until.UnixMilli(), Names: []string{"m"}})
}

func (w *world) end(cause gap.Cause) {
	w.gaps = slices.DeleteFunc(w.gaps, func(g gap.Gap) bool { return g.Cause == cause })
}

func (w *world) tell(format string, name any, times ...time.Time) {
	if w.story != nil {
		all := []any{clock(w.now), name}
		for _, at := range times {
			all = append(all, clock(at))
		}
		fmt.Fprintf(w.story, "%s: "+format+"\n", all...)
	}
}

func (w *world) advance(d time.Duration) {
	for end := w.now.Add(d); !w.now.After(end); {
		switch step := w.Next(w.now); step.Kind {
		case Skip:
			w.Done(step, func(int) Outcome { return w.missed() })
			w.commit()
		case Rewind:
			w.tell("%s steps back from %s", "the clock", step.Until)
		case Round, Owed:
			w.take(step)
		default:
			w.commit()
			if w.now = step.Until; w.now.After(end) {
				w.now = end
				return
			}
		}
	}
}

func (w *world) missed() Outcome {
	if w.sharded {
		return Missed
	}
	return Excused
}

func (w *world) take(step Step) {
	w.Held(w.now, w.now.Add(w.peers))
	w.now = w.now.Add(w.peers)
	w.peers = 0
	w.Begin(w.now, &step)
	w.commit()
	shardDead := slices.ContainsFunc(w.gaps, func(g gap.Gap) bool { return g.Cause.Policy().Recordings == gap.FailUnlessAlerted })
	w.Done(step, func(i int) Outcome {
		r := w.defined[i]
		switch {
		case r.faulty:
			w.tell("%s at %s fails by its own fault", r.name, step.At)
			return Excused
		case w.writesFail || w.deposed || shardDead && !r.alerted:
			w.tell("%s at %s fails", r.name, step.At)
			return w.missed()
		}
		w.tell("%s at %s", r.name, step.At)
		w.results[result{r.name, step.At}] = true
		return Stored
	})
	w.commit()
	w.now = w.now.Add(w.takes)
}

func (w *world) commit() {
	reported := w.Report(func(l Loss) bool {
		if !w.deposed {
			w.losses = append(w.losses, l)
			w.tell("lost %s from %s before %s", l.Names, l.From, l.Before)
		}
		return !w.deposed
	})
	if reported {
		w.storedBacklog = w.Backlog()
		w.storedDue = w.Due()
	}
}
