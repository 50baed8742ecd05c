package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// trial is a scenario whose goals are in CPU time. A refusal is one of its results. After any
// other error its methods do nothing, and the scenario ends with that error.
type trial struct {
	options options
	servers []*running
	end     time.Time
	flags   map[string][]string // by server; Varve's are also the baseline's
	report  setReport
	err     error
}

// trialOf makes a scenario of a trial's steps.
func trialOf(name string, steps func(context.Context, *trial)) scenario {
	return func(ctx context.Context, o options, servers []*running) (setReport, error) {
		t := trial{options: o, servers: servers, end: historyEnd(), report: setReport{Set: name, ByCPU: true}}
		steps(ctx, &t)
		return t.report, cmp.Or(t.err, ctx.Err())
	}
}

func (t *trial) scaled(n int) int { return t.options.queries.scaled(n) }

// each does some work on one server after the other.
func (t *trial) each(work func(s *running) error) {
	for _, s := range t.servers {
		if t.err != nil {
			return
		}
		if err := work(s); err != nil {
			t.err = fmt.Errorf("%s: %w", s.name, err)
		}
	}
}

// leaveOut takes a server out of the remaining steps.
func (t *trial) leaveOut(name string) {
	t.servers = slices.DeleteFunc(slices.Clone(t.servers), func(s *running) bool { return s.name == name })
}

// open starts empty servers that accept the history.
func (t *trial) open(ctx context.Context, h history) {
	discard(t.servers)
	t.report.Series, _, t.report.Samples = h.size()
	t.each(func(s *running) error {
		return s.open(ctx, append(h.flags(s), t.flags[strings.Replace(s.name, "baseline", "varve", 1)]...)...)
	})
}

// load gives the history to empty servers, and seals it.
func (t *trial) load(ctx context.Context, h history) {
	t.open(ctx, h)
	t.each(func(s *running) error { return s.sendHistory(ctx, h, t.end) })
	t.seal(ctx)
}

func (t *trial) seal(ctx context.Context) {
	t.each(func(s *running) error { return s.seal(ctx) })
	t.settle(ctx, 1)
}

func (t *trial) settle(ctx context.Context, seconds int) {
	if t.err == nil {
		t.err = settle(ctx, t.servers, seconds)
	}
}

// ask adds a question's outcome to the report, if -match selects it.
func (t *trial) ask(ctx context.Context, q question) outcome {
	if len(t.options.queries.chosen([]question{q})) == 0 {
		return outcome{}
	}
	return t.measure(ctx, q, func(s *running) (asked, error) { return s.askBriefly(ctx, q, t.end, time.Second/3), nil })
}

// spend adds the cost of some work to the report, as the mean of so many times. Afterwards
// the servers must give the same answer to the question.
func (t *trial) spend(ctx context.Context, q question, times int, work func(s *running, i int) error) outcome {
	return t.measure(ctx, q, func(s *running) (r asked, err error) {
		r.Server = s.name
		r.cpuTotal, err = s.cpuDuring(func() error {
			for i := range times {
				began := time.Now()
				if err := work(s, i); err != nil {
					return err
				}
				r.Millis = append(r.Millis, time.Since(began).Seconds()*1000)
			}
			_, err := cpuOnceQuiet(s.process.pid())
			return err
		})
		if err == nil {
			r.sum()
			_, err = s.ask(ctx, q, t.end)
		}
		return r, err
	})
}

// measure adds an outcome to the report. work leaves the reply to q in the server's client.
func (t *trial) measure(ctx context.Context, q question, work func(*running) (asked, error)) outcome {
	var results []asked
	var answers []answer
	t.each(func(s *running) error {
		var a answer
		r, err := work(s)
		if err == nil && r.Error == "" {
			body := s.client.reply.Body()
			if q.kind != readSamples { // That reply has snappy, which fasthttp does not know.
				body, err = s.client.reply.BodyUncompressed()
			}
			if err == nil {
				a, err = readReply(q, body)
			}
		}
		r.Series = a.series()
		results = append(results, r)
		answers = append(answers, a)
		return cmp.Or(err, ctx.Err())
	})
	if t.err != nil {
		return outcome{}
	}
	fmt.Fprintf(os.Stderr, "%s: %s\n", t.report.Set, q.title)
	compareAll(t.servers, results, answers)
	q.set = t.report.Set
	o := outcomeByCPU(q, results)
	t.report.Outcomes = append(t.report.Outcomes, o)
	return o
}

// grow notes how many times the CPU time of small each server took for large.
func (t *trial) grow(title string, small, large outcome, goal float64) {
	var factors []string
	for _, r := range large.Servers {
		if before := small.of(r.Server).CPU; before > 0 && r.CPU > 0 {
			factors = append(factors, fmt.Sprintf("%s %.1f", r.Server, r.CPU/before))
		}
	}
	if factors != nil {
		t.report.Notes = append(t.report.Notes, fmt.Sprintf("Growth with %s: %s. The goal is at most %v.", title, strings.Join(factors, ", "), goal))
	}
}

// movingTurns is how often a moving question is repeated at most. VictoriaMetrics updates a
// cached result for half an hour.
const movingTurns = 24

// askBriefly asks once, and then measures repetitions for about the given time. If the first
// request takes over a second, it is the measurement. The reply for end stays in s.client.
func (s *running) askBriefly(ctx context.Context, q question, end time.Time, limit time.Duration) asked {
	if q.moving {
		q.ago = movingTurns * minute
	}
	r := asked{Server: s.name}
	err := s.measure(ctx, q, end, 1, &r)
	r.sum()
	r.FirstCPU = r.CPU
	if err == nil && q.moving { // a cache may keep only what is asked for twice
		q.ago -= minute
		_, err = s.ask(ctx, q, end)
	}
	if err == nil && (r.Median < 1000 || q.moving) {
		r = asked{Server: s.name, FirstCPU: r.CPU}
		for began, row := time.Now(), 1; err == nil && time.Since(began) < limit && (!q.moving || q.ago > 0); row *= 2 {
			if q.moving {
				q.ago -= minute
				row = 1
			}
			err = s.measure(ctx, q, end, row, &r)
		}
		r.sum()
	}
	if err == nil && q.moving && q.ago > 0 {
		_, err = s.ask(ctx, q, end.Add(q.ago))
	}
	if err != nil {
		return asked{Server: s.name, Error: err.Error()}
	}
	r.Bytes = len(s.client.reply.Body())
	return r
}

// outcomeByCPU sets Varve's figures against those of the peer that took the least CPU time.
// The ratio of wall times is to the peer with the lowest median.
func outcomeByCPU(q question, results []asked) outcome {
	rivals := slices.DeleteFunc(slices.Clone(results), func(r asked) bool { return r.Server == q.noRival })
	o := newOutcome(q, cmp.Or(q.state, sealed), rivals)
	o.Servers = results
	for _, r := range rivals {
		if o.Peer != "" && r.Server != "varve" && r.Server != "baseline" && r.CPU > 0 && r.CPU < o.of(o.Peer).CPU {
			o.Peer = r.Server
			o.CPURatio = o.of("varve").CPU / r.CPU
		}
	}
	o.Met = o.Peer != "" && o.CPURatio <= o.Target
	return o
}

// cpuTable writes a line for each outcome, and below them the notes and the errors.
func cpuTable(r setReport) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %d series, %d samples. CPU time in milliseconds; ratios are to the faster peer.\n\n| work |", r.Set, r.Series, r.Samples)
	columns, notes := r.Outcomes[0].Servers, slices.Clone(r.Notes)
	for _, s := range columns {
		fmt.Fprintf(&b, " %s |", s.Server)
	}
	fmt.Fprintf(&b, " CPU ratio | goal | wall ratio | Varve's first time | series | Varve's answer |\n|---|%s---|\n", strings.Repeat("---:|", len(columns)+5))
	figure := func(v float64) string {
		if v == 0 {
			return "-"
		}
		return millis(v)
	}
	for _, o := range r.Outcomes {
		fmt.Fprintf(&b, "| %s |", o.Title)
		for _, column := range columns {
			s := o.of(column.Server)
			cell := figure(s.CPU)
			if s.Error != "" {
				cell = "failed"
				notes = append(notes, fmt.Sprintf("%s, on %s: %.200s", o.Title, s.Server, strings.TrimSpace(s.Error)))
			}
			fmt.Fprintf(&b, " %s |", cell)
		}
		own, goal := o.of("varve"), figure(o.Target)
		if o.Target > 0 && o.Peer != "" && !o.Met {
			goal += " missed"
		}
		fmt.Fprintf(&b, " %s | %s | %s | %s | %d | %s |\n", figure(o.CPURatio), goal, figure(o.Ratio), figure(own.FirstCPU), own.Series, own.Answer)
	}
	for _, note := range notes {
		fmt.Fprintf(&b, "\n- %s", note)
	}
	return b.String() + "\n"
}
