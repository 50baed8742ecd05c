package retention

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/internal/bubble"
)

// keptWorld is a world whose history outlives its jobs.
type keptWorld struct {
	world
	saved  History
	obeyed History
	full   bool
}

func (w *keptWorld) Obey(h History) { w.obeyed = h }

func (w *keptWorld) Save(h History) error {
	w.saved = History{Policy: h.Policy, Unknown: h.Unknown, Guard: h.Guard}
	w.saved.Guard.Wait.last = tick{}
	for _, f := range h.Formers {
		w.saved.Formers = append(w.saved.Formers, Former{Policy: f.Policy, Unknown: f.Unknown, Since: f.Since, Served: f.Served, Counted: f.Counted})
	}
	return nil
}

func (w *keptWorld) Full() bool { return w.full }

func (w *keptWorld) Advice(f Former, _ Policy) string { return "back to " + KeepText(f.Policy.Keep) }

// newKeptWorld has 30 partitions of 100 bytes that were kept by p. It is an hour into the last.
func newKeptWorld(p Policy) *keptWorld {
	w := &keptWorld{world: world{wall: epoch.Add(29*day + time.Hour)}, saved: History{Policy: p}}
	w.fill(0, 30)
	return w
}

func (w *keptWorld) options(p Policy) Options {
	return Options{
		Policy: p, Doubts: w, Keeper: w, History: w.saved, Log: slog.New(slog.NewTextHandler(&w.log, nil)),
		Now: func() time.Time { return w.wall }, Elapsed: func() time.Duration { return w.elapsed },
	}
}

// start begins a process and takes its first step.
func (w *keptWorld) start(t *testing.T, p Policy) *Job {
	t.Helper()
	j := New(w, w.options(p))
	w.step(t, j)
	return j
}

// after takes a step d later, and checks how many partitions are left.
func (w *keptWorld) after(t *testing.T, j *Job, d time.Duration, want int) {
	t.Helper()
	w.pass(d)
	w.step(t, j)
	if len(w.parts) != want {
		t.Fatalf("%d partitions are left at %s, want %d\n%s", len(w.parts), w.wall, want, &w.log)
	}
}

func keepDays(n int) Policy { return Policy{Keep: time.Duration(n) * day, Grace: day} }

func withRules(t *testing.T, p Policy, text string) Policy {
	t.Helper()
	var err error
	if p.Rules, err = ParseText([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestLessIsDroppedAfterTheGrace(t *testing.T) {
	for name, c := range map[string]struct {
		before, after Policy
		left          int
	}{
		"time":     {keepDays(0), keepDays(3), 3},
		"policy":   {keepDays(90), withRules(t, keepDays(90), "[{resolution: raw, keep: 3d}]"), 3},
		"new size": {keepDays(90), Policy{Keep: 90 * day, BytesMax: 500, Grace: day}, 5},
		"size":     {Policy{BytesMax: 3000, Grace: day}, Policy{BytesMax: 500, Grace: day}, 5},
		"min-time": {Policy{BytesMax: 500, KeepMin: 90 * day, Grace: day}, Policy{BytesMax: 500, Grace: day}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKeptWorld(c.before)
			j := w.start(t, c.after)
			if until := w.wall.Add(day); !strings.Contains(w.log.String(), "at="+until.Format(time.RFC3339)+" to_keep_it=") ||
				testutil.ToFloat64(j.metrics.graceEnd) != float64(until.Unix()) || testutil.ToFloat64(j.metrics.graceBytes) < 2500 {
				t.Errorf("the log or the metrics lack the grace:\n%s", &w.log)
			}
			w.after(t, j, day-time.Second, 30)
			w.after(t, j, time.Second, c.left)
			if n := testutil.ToFloat64(j.metrics.gracePartitions); n != 0 || len(w.obeyed.Formers)+len(w.saved.Formers) > 0 {
				t.Errorf("after the grace %v partitions wait; %+v", n, w.saved)
			}
			if n := strings.Count(w.log.String(), "to_keep_it"); n != 1 {
				t.Errorf("the log warns %d times", n)
			}
		})
	}
}

func TestAnInheritedGraceEndsWithTheOriginal(t *testing.T) {
	first := newKeptWorld(keepDays(40))
	original := first.start(t, keepDays(5))
	first.after(t, original, 20*time.Hour, 30)

	w := newKeptWorld(keepDays(5))
	j := New(w, w.options(keepDays(5)))
	j.Inherit(original.History())
	j.Inherit(original.History())
	if len(w.obeyed.Formers) != 1 || len(w.saved.Formers) != 1 {
		t.Fatalf("obeyed %+v, saved %+v", w.obeyed, w.saved)
	}
	w.after(t, j, 0, 30)
	w.after(t, j, 3*time.Hour, 30)
	w.after(t, j, 2*time.Hour, 6)
}

func TestPuttingBackEndsTheGrace(t *testing.T) {
	w := newKeptWorld(keepDays(90))
	j := w.start(t, keepDays(90))
	j.SetPolicy(keepDays(3))
	if n := testutil.ToFloat64(j.metrics.gracePartitions); n != 27 || len(w.obeyed.Formers) != 1 {
		t.Errorf("%v partitions wait, want 26 and a part of one", n)
	}
	w.after(t, j, time.Hour, 30)
	j.SetPolicy(keepDays(60))
	j.SetPolicy(keepDays(90))
	if n := testutil.ToFloat64(j.metrics.gracePartitions); n != 0 || len(w.obeyed.Formers) > 0 {
		t.Errorf("%v partitions wait for %+v", n, w.obeyed.Formers)
	}
	w.after(t, j, 3*day, 30)
}

func TestEachChangeHasItsOwnGrace(t *testing.T) {
	w := newKeptWorld(keepDays(90))
	j := w.start(t, keepDays(20))
	w.after(t, j, 10*time.Hour, 30)
	j.SetPolicy(keepDays(3))
	w.after(t, j, 0, 30)
	if held := j.History().Held(w.parts, j.Clocks(), w.wall); held[0].Partitions != 9 || held[1].Partitions != 17 || held[1].Partly != 1 ||
		held[1].Until.Sub(held[0].Until) != 10*time.Hour {
		t.Errorf("held: %+v", held)
	}
	w.after(t, j, 14*time.Hour, 20)
	w.after(t, j, 10*time.Hour, 3)
}

func TestManyChangesAreBoundedAndLoseNothing(t *testing.T) {
	w := newKeptWorld(keepDays(90))
	j := w.start(t, keepDays(90))
	for n := 28; n > 2; n-- {
		j.SetPolicy(keepDays(n))
		w.after(t, j, time.Minute, 30)
	}
	if n := len(w.saved.Formers); n != formersMax {
		t.Errorf("%d formers", n)
	}
	w.after(t, j, day, 3)
}

func TestWhatDoesNotWaitForTheGrace(t *testing.T) {
	t.Run("ageing", func(t *testing.T) {
		w := newKeptWorld(keepDays(29))
		j := w.start(t, Policy{Keep: 3 * day, Grace: 7 * day})
		w.after(t, j, 2*day, 28)
	})
	t.Run("the size that both have", func(t *testing.T) {
		w := newKeptWorld(Policy{BytesMax: 3000, Grace: day})
		j := w.start(t, Policy{Keep: 3 * day, BytesMax: 3000, Grace: day})
		w.fill(30, 31)
		w.after(t, j, time.Hour, 30)
	})
	t.Run("a full disk", func(t *testing.T) {
		w := newKeptWorld(keepDays(90))
		j := w.start(t, keepDays(3))
		w.full = true
		w.after(t, j, time.Minute, 4)
	})
	t.Run("no grace", func(t *testing.T) {
		w := newKeptWorld(keepDays(90))
		j := w.start(t, keepDays(3))
		j.SetPolicy(Policy{Keep: 3 * day})
		w.after(t, j, 0, 4)
	})
}

// Samples that wait for their grace must not push the windows out that the policy keeps.
func TestGraceDoesNotCostWhatThePolicyKeeps(t *testing.T) {
	before := Policy{BytesMax: 3000, Grace: day}
	w := newKeptWorld(before)
	windows := window(0, 1)
	windows.Resolution, windows.Level = Windows1h, 12
	w.parts = append(w.parts, windows)
	w.start(t, withRules(t, before, "[{resolution: raw, keep: 3d}]"))
	if len(w.parts) != 30 || !slices.Contains(w.parts, windows) || len(w.calls) > 0 {
		t.Errorf("%d partitions are left, dropped before %v", len(w.parts), w.calls)
	}
}

func TestGraceSurvivesRestarts(t *testing.T) {
	w := newKeptWorld(keepDays(90))
	j := w.start(t, keepDays(3))
	w.after(t, j, 10*time.Hour, 30)
	w.wall = w.wall.Add(10 * time.Hour)
	j = w.start(t, keepDays(3))
	w.after(t, j, 4*time.Hour-time.Second, 30)
	w.after(t, j, time.Second, 3)
}

func TestNoJumpOfTheClockEndsAGrace(t *testing.T) {
	after := Policy{Keep: 3 * day, Grace: 3 * day}
	t.Run("while it runs", func(t *testing.T) {
		w := newKeptWorld(keepDays(0))
		j := w.start(t, after)
		w.wall = w.wall.Add(400 * day)
		w.after(t, j, time.Minute, 30)
		w.after(t, j, 2*day, 30) // The clock is believed.
		w.after(t, j, day, 0)
	})
	t.Run("between two starts", func(t *testing.T) {
		w := newKeptWorld(keepDays(0))
		w.start(t, after)
		w.wall = w.wall.Add(400 * day)
		j := w.start(t, after)
		if n := testutil.ToFloat64(j.metrics.graceBytes); n != 3000 {
			t.Errorf("%v bytes wait, want all that go when the clock is believed", n)
		}
		w.after(t, j, 2*day, 30)
		w.after(t, j, day, 0)
	})
	t.Run("from a clock that was behind", func(t *testing.T) {
		w := newKeptWorld(keepDays(0))
		w.wall = w.wall.Add(-4000 * day)
		w.start(t, after)
		w.wall = w.wall.Add(4000 * day)
		w.after(t, w.start(t, after), time.Hour, 30)
	})
}

func TestUnknownSettingsKeepAllAndWarnOnlyOfWhatHadExpired(t *testing.T) {
	for days, want := range map[int]float64{29: 0, 3: 26} {
		w := newKeptWorld(Policy{})
		w.saved.Unknown = true
		j := w.start(t, keepDays(days))
		w.after(t, j, day-time.Minute, 30)
		if n := testutil.ToFloat64(j.metrics.gracePartitions); n != want || strings.Contains(w.log.String(), "WARN") != (want > 0) {
			t.Errorf("%d days: %v partitions wait, want %v\n%s", days, n, want, &w.log)
		}
		w.after(t, j, time.Minute, days)
	}
}

// A member learns at the barrier that the policy by which it would drop was lifted.
func TestPolicyIsReadAfterTheBarrier(t *testing.T) {
	lifted := withRules(t, Policy{Keep: 365 * day}, "[{resolution: raw, keep: 3d}]")
	w := newKeptWorld(lifted)
	var j *Job
	reached := false
	o := w.options(lifted)
	o.Current = func(context.Context) bool {
		if reached {
			j.SetPolicy(Policy{Keep: 365 * day})
		}
		return reached
	}
	j = New(w, o)
	w.after(t, j, 0, 30)
	if !w.believed.IsZero() {
		t.Error("seals may remove samples before the barrier")
	}
	reached = true
	w.after(t, j, time.Second, 30)
}

func TestRunDropsWhenTheGraceEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newKeptWorld(keepDays(90))
		o := w.options(keepDays(90))
		o.Elapsed = nil
		j := New(w, o)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		j.SetPolicy(Policy{Keep: 3 * day, Grace: 10 * time.Second})
		if err := j.Run(ctx); err != nil || len(w.parts) != 4 {
			t.Errorf("%d partitions are left: %v", len(w.parts), err)
		}
	})
}

func TestKeepsMore(t *testing.T) {
	const mixed = `[{match: '{env="dev"}', keep: 7d}, {match: billing, keep: forever}, {tenant: a, resolution: 1h, keep: 2y}]`
	for _, c := range []struct {
		before, after string
		want          bool
	}{
		{mixed, mixed, false},
		{mixed, strings.Replace(mixed, "7d", "8d", 1), false},
		{mixed, strings.Replace(mixed, "7d", "6d", 1), true},
		{mixed, strings.Replace(mixed, "2y", "1y", 1), true},
		{mixed, strings.Replace(mixed, "tenant: a", "tenant: b", 1), true},
		{mixed, strings.Replace(mixed, "billing", "biling", 1), true},
		{"[{match: a, keep: 7d}]", "[]", false},
		{"[]", "[{match: a, keep: 1y}]", false},
		{"[{match: a, keep: 7d}, {match: b, keep: 1y}]", "[{match: b, keep: 1y}, {match: a, keep: 7d}]", false},
		{`[{match: b, keep: 1y}, {match: '{env="dev"}', keep: 7d}]`, `[{match: '{env="dev"}', keep: 7d}, {match: b, keep: 1y}]`, true},
	} {
		before, after := withRules(t, keepDays(90), c.before), withRules(t, keepDays(90), c.after)
		if got := before.KeepsMore(&after); got != c.want {
			t.Errorf("%s to %s: %v", c.before, c.after, got)
		}
		if again, err := ParseText([]byte(after.Rules.String())); err != nil || again.YAML("") != after.Rules.YAML("") {
			t.Errorf("%s is not read back: %v", after.Rules, err)
		}
	}
}

func TestFlaws(t *testing.T) {
	both := []time.Duration{5 * time.Minute, time.Hour}
	for _, c := range []struct {
		rules  string
		widths []time.Duration
		want   string
	}{
		{"[{resolution: 1h, keep: 730d}]", nil, "policy 1 keeps 1h windows (2y), but downsample.widths does not make them"},
		{"[{match: a, keep: 7d}, {resolution: 1h, keep: forever}]", both[:1], "policy 2 keeps 1h windows (forever)"},
		{"[{resolution: 1h, keep: 730d}, {resolution: raw, keep: 1d}]", both, ""},
		{"[{resolution: raw, keep: 1h}]", both, "policy 1 keeps samples for 1h, but"},
		{"[{tenant: a, resolution: 1h, keep: 1y}, {match: g, keep: 2h}]", both, "policy 2 keeps samples for 2h, but"},
		{"[{resolution: raw, keep: 5d}]", nil, "policy 1 keeps samples for 5d and their windows for longer"},
		{"[{resolution: raw, keep: 1y}]", nil, ""},
		{"[{keep: 1h}]", nil, ""},
		{"[{match: g, keep: 2h}]", both, ""},
	} {
		p := withRules(t, keepDays(90), c.rules)
		p.Widths = c.widths
		flaws := p.Flaws(day)
		if (len(flaws) == 0) != (c.want == "") || len(flaws) > 1 || !strings.Contains(fmt.Sprint(flaws), c.want) {
			t.Errorf("%s with %v: %v, want %q", c.rules, c.widths, flaws, c.want)
		}
	}
}
