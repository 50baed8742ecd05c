package changes

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

var subjects = map[string]string{
	formExpression: "The expression", formNumerator: "The numerator", formDenominator: "The denominator",
	formCount: "The rate of observations",
	formRate:  "The rate", formMean: "The mean", formQuantile: "The 90th percentile", formValue: "The average value",
	formRestarts: "The number of restarts", formAge: "The age",
}

func (f *Finding) setPoints(values []float64, g grid) {
	f.Score = math.Round(1000*f.Score) / 1000
	f.Before = Value(mean(values[:g.before]))
	f.During = Value(mean(values[g.before:]))
	f.origin.values = values
	f.Points = make([]Value, len(values))
	for i, v := range values {
		f.Points[i] = Value(v)
	}
}

// unsettled reports whether the mean of a baseline is far from that of the range, and one of its own points is half as far.
func unsettled(baseline []float64, during float64) bool {
	before := mean(baseline)
	apart := math.Abs(during - before)
	return apart > faultMin*math.Abs(before) && slices.ContainsFunc(baseline, func(v float64) bool { return math.Abs(v-before) > apart/2 })
}

// kindOfGraph returns what the points of a finding show, given their change. The labels of a finding may select
// more series than the search compared, so the graph has the last word.
func (f *Finding) kindOfGraph(values []float64, shown change, g grid) Kind {
	first, last := ends(values)
	difference := float64(f.During) - median(values[:g.before])
	switch {
	case last < 0 || f.Kind == Steady:
		return Steady
	case first >= g.before-g.before/8 && last >= g.before:
		return Appeared
	case shown.kind == Vanished:
		return Vanished
	case shown.presence() || !finite(difference) || shown.z < zSeen || f.origin.change.presence() && !shown.significant():
		return Steady
	case difference*shown.delta <= 0:
		return Steady
	}
	return shown.kind
}

// writeSentence needs the finding's kind and points.
func (f *Finding) writeSentence(g grid) {
	digits := 3
	for f.Before != f.During && digits < 9 && fmt.Sprintf("%.*g", digits, f.Before) == fmt.Sprintf("%.*g", digits, f.During) {
		digits++
	}
	figure := func(v Value) string {
		if !finite(float64(v)) {
			return "no value"
		}
		return fmt.Sprintf("%.*g", digits, v)
	}
	r := cmp.Or(f.Rollout, &Rollout{})
	f.Template = f.template(g)
	f.Sentence = strings.NewReplacer("{before}", figure(f.Before), "{during}", figure(f.During),
		"{last}", figure(f.Points[len(f.Points)-1]), "{from}", clock(r.From), "{until}", clock(r.Until)).Replace(f.Template)
}

func (f *Finding) template(g grid) string {
	ramp := f.origin.change.ramp
	subject := subjects[f.Form]
	switch {
	case f.Kind == Replaced:
		return f.Rollout.template()
	case f.Kind == Appeared:
		return "These series are new. " + subject + " is {during}."
	case f.Kind == Vanished && finite(float64(f.Points[len(f.Points)-1])):
		return "These series paused. " + subject + " was {before}."
	case f.Kind == Vanished:
		return "These series stopped. " + subject + " was {before}."
	case f.Kind == Steady && unsettled(f.origin.values[:g.before], float64(f.During)):
		return subject + " already changed or varied before the range: {before} on average before, and {during} in the range."
	case f.Kind == Steady:
		return subject + " as a whole shows no clear change: {before} before, and {during} in the range."
	case ramp.until > 0:
		length := model.Duration(time.Duration(g.time(ramp.until)-g.time(ramp.from)) * time.Second).String()
		if first, _ := ends(f.origin.values); ramp.from <= first+2 { // It may have begun before the baseline.
			length = "at least " + length
		}
		return fmt.Sprintf("%s %s for %s and reached {last} at about %s.", subject, f.Kind, length, clock(g.time(ramp.until)))
	}
	return subject + " " + string(f.Kind) + " from {before} to {during}."
}

func clock(t int64) string { return time.Unix(t, 0).UTC().Format("15:04 UTC") }

func (r *Rollout) template() string {
	text := "A rollout"
	if r.Workload != "" {
		text = "The rollout of " + r.Workload
	}
	text += fmt.Sprintf(" started %d pod", r.New)
	if r.New != 1 {
		text += "s"
	}
	if r.Version != "" {
		text += " with version " + r.Version
	}
	text += " between {from} and {until}."
	if r.Previous != "" {
		text += " The version before was " + r.Previous + "."
	}
	return text
}
