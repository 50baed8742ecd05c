package changes

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/changes/fleettest"
)

//test:unraced
func TestEverySentenceIsTrueOfItsGraph(t *testing.T) {
	checked := 0
	eachIncident(t, []string{"rollout-throttled", "route-new-code", "pod-down", "harmless-scaling"}, func(_ string, in *incident) {
		r := in.report
		if r.Expression == nil {
			in.Fatal("the report lacks the expression")
		}
		all := slices.Concat([]*Finding{r.Expression}, r.Leads, r.Rollouts, r.Labels, r.Metrics)
		for i, f := range all {
			if slices.Index(all, f) == i {
				c := claim{in, f, in.draw(f.Query)}
				if f.Kind == Rose || f.Kind == Fell {
					c.discountOutliers()
				}
				c.checkFigures()
				c.checkSentences()
				c.checkLabels()
				c.checkComparisons()
				c.checkShare()
				checked++
			}
		}
	})
	t.Logf("checked %d findings", checked)
}

// claim is a finding beside the graph of its query.
type claim struct {
	in *incident
	f  *Finding
	drawing
}

func (c claim) refute(format string, args ...any) {
	c.in.Helper()
	c.in.Errorf("%s\n%s %v %s: %s", fmt.Sprintf(format, args...), c.f.Metric, c.f.Labels, c.f.Kind, c.f.Query)
}

func (c claim) checkFigures() {
	same := func(got Value, want float64) bool {
		return math.Abs(float64(got)-want) <= 1e-9*math.Abs(want)+1e-12 || math.IsNaN(float64(got-got)) && math.IsNaN(want)
	}
	if !slices.EqualFunc(c.f.Points, c.points, same) {
		c.refute("the points are %.3g, but the query gives %.3g", c.f.Points, c.points)
	}
	if !same(c.f.Before, c.before) || !same(c.f.During, c.during) {
		c.refute("the means are %g and %g, but the query gives %g and %g", c.f.Before, c.f.During, c.before, c.during)
	}
	if c.f.Kind != Steady && c.f.Kind != Replaced && !c.shows(c.f.Kind) {
		c.refute("the graph does not show this kind of change: %.3g, then %.3g", c.baseline, c.marked)
	}
}

// readings say what a reader concludes from each sentence. A sentence without a reading fails the test.
var readings = []struct {
	pattern string
	holds   func(c claim, words []string) bool
}{
	{`.+ (rose|fell) from (\S+) to (\S+)`, func(c claim, w []string) bool {
		return c.hasMeans(w[2], w[3]) && w[2] != w[3] && (w[1] == "rose") == (c.during > c.before)
	}},
	{`.+ (rose|fell) for (?:at least )?\S+ and reached (\S+) at about .+`, func(c claim, w []string) bool {
		return readsAs(w[2], c.points[len(c.points)-1]) && (w[1] == "rose") == (c.baseline[len(c.baseline)-1] > c.baseline[0])
	}},
	{`.+ shows no clear change: (.+) before, and (.+) in the range`, func(c claim, w []string) bool {
		return c.hasMeans(w[1], w[2]) && !c.hasStep()
	}},
	{`.+ already changed or varied before the range: (.+) on average before, and (.+) in the range`, func(c claim, w []string) bool {
		return c.hasMeans(w[1], w[2]) && slices.Max(c.baseline)-slices.Min(c.baseline) > math.Abs(c.during-c.before)/2
	}},
	{`These series are new`, func(c claim, _ []string) bool { return c.shows(Appeared) }},
	{`These series stopped`, func(c claim, _ []string) bool { return c.shows(Vanished) && math.IsNaN(c.points[len(c.points)-1]) }},
	{`These series paused`, func(c claim, _ []string) bool { return c.shows(Vanished) && !math.IsNaN(c.points[len(c.points)-1]) }},
	{`A rollout started (\d+) pods?(?: with \w+ (\S+))? between (.+) and (.+)`, claim.hasRollout},
	{`The \w+ before was (\S+)`, func(c claim, w []string) bool {
		return c.rolledOut(func(r fleettest.Rollout) bool { return strings.HasSuffix(w[1], r.From) })
	}},
	{`.+ is (\S+)`, func(c claim, w []string) bool { return readsAs(w[1], c.during) }},
	{`.+ was (\S+)`, func(c claim, w []string) bool { return readsAs(w[1], c.before) }},
}

func (c claim) checkSentences() {
	template := regexp.MustCompile(`\\\{\w+\\\}`).ReplaceAllString(regexp.QuoteMeta(c.f.Template), ".+")
	if !regexp.MustCompile("^" + template + "$").MatchString(c.f.Sentence) {
		c.refute("%q does not fill the template %q", c.f.Sentence, c.f.Template)
	}
	for text := range strings.SplitSeq(strings.TrimSuffix(c.f.Sentence, "."), ". ") {
		c.checkSentence(text)
	}
}

func (c claim) checkSentence(text string) {
	for _, r := range readings {
		if words := regexp.MustCompile("^" + r.pattern + "$").FindStringSubmatch(text); words != nil {
			if !r.holds(c, words) {
				c.refute("%q is false of %.3g, then %.3g", text, c.baseline, c.marked)
			}
			return
		}
	}
	c.refute("%q has no reading", text)
}

// readsAs allows for three digits.
func readsAs(figure string, want float64) bool {
	got, err := strconv.ParseFloat(figure, 64)
	return err == nil && math.Abs(got-want) <= 0.0051*math.Abs(want) || figure == "no value" && math.IsNaN(want)
}

func (c claim) hasMeans(before, during string) bool {
	return readsAs(before, c.before) && readsAs(during, c.during)
}

// hasStep reports whether the range is far from all of the baseline's first half. The daily rhythm never goes so far.
func (c claim) hasStep() bool {
	early := c.baseline[:len(c.baseline)/2]
	return len(early) > 0 && (c.during > 3*slices.Max(early) || c.during < slices.Min(early)/3)
}

// hasRollout takes the number of pods, their version, and the minutes before the first and after the last pod.
func (c claim) hasRollout(w []string) bool {
	most := slices.Max(slices.Concat([]float64{0}, c.baseline, c.marked))
	reached := func(pods float64, shift int64) string {
		i := slices.IndexFunc(c.points, func(v float64) bool { return v >= pods })
		return time.Unix(c.in.report.BaselineStart+int64(i)*c.in.report.Step+shift, 0).UTC().Format("15:04 UTC")
	}
	return readsAs(w[1], most) && w[3] == reached(1, -c.in.report.Step) && w[4] == reached(most, 59) &&
		c.rolledOut(func(r fleettest.Rollout) bool { return w[2] == "" || strings.HasSuffix(w[2], r.To) })
}

func (c claim) rolledOut(fits func(fleettest.Rollout) bool) bool {
	return slices.ContainsFunc(c.in.fleet.Rollouts, func(r fleettest.Rollout) bool { return c.in.isRollout(c.f, r) && fits(r) })
}

// checkLabels wants one selector of the query whose series all have the labels that the finding shows.
func (c claim) checkLabels() {
	shown := map[string]string{}
	maps.Copy(shown, c.f.Labels)
	maps.Copy(shown, c.f.Implied)
	if c.f.Job != "" {
		shown["job"] = c.f.Job
	}
	r := c.in.report
	for _, matchers := range c.in.selectorsOf(c.f.Query) {
		text := fmt.Sprintf("last_over_time(%s[%ds])", &parser.VectorSelector{LabelMatchers: matchers}, r.End-r.BaselineStart)
		all := c.in.evaluate(c.in.source(), text, r.End, r.End)
		if len(all) > 0 && !slices.ContainsFunc(all, func(s promql.Series) bool { return !carriesAll(s.Metric, shown) }) {
			return
		}
	}
	c.refute("not all series have %v", shown)
}

func carriesAll(ls labels.Labels, wanted map[string]string) bool {
	for name, value := range wanted {
		if ls.Get(name) != value {
			return false
		}
	}
	return true
}

// checkComparisons draws what the finding says did the same: the day before, the peers and the alike metrics.
func (c claim) checkComparisons() {
	f := c.f
	if f.Daily && f.Kind != Steady && !c.in.drawFrom(c.in.source(), f.Query, 86400).shows(f.Kind) {
		c.refute("the day before did not do the same")
	}
	if f.Peers != nil {
		pair := func(value string) string { return fmt.Sprintf("%s=%q", f.Peers.Label, value) }
		for _, peer := range f.Peers.First {
			text := strings.ReplaceAll(f.Query, pair(f.Labels[f.Peers.Label]), pair(peer))
			if text == f.Query || !c.in.draw(text).shows(f.Kind) {
				c.refute("%s did not do the same", pair(peer))
			}
		}
	}
	if f.Alike != nil {
		for _, metric := range f.Alike.First {
			if !c.isAlike(metric) {
				c.refute("%s did not do the same", metric)
			}
		}
	}
}

// isAlike tries the usual graphs of a metric, because the report does not say which one it means.
func (c claim) isAlike(metric string) bool {
	var pairs []string
	for name, value := range c.f.Labels {
		pairs = append(pairs, fmt.Sprintf("%s=%q", name, value))
	}
	if c.f.Job != "" {
		pairs = append(pairs, fmt.Sprintf("job=%q", c.f.Job))
	}
	fill := strings.NewReplacer("$M", metric, "$L", strings.Join(pairs, ","))
	forms := []string{strings.ReplaceAll(c.f.Query, c.f.Metric, metric), `avg($M{$L})`, `sum(rate($M{$L}[4m]))`, `sum(rate($M_count{$L}[4m]))`,
		`sum(rate($M_sum{$L}[4m])) / sum(rate($M_count{$L}[4m]))`, `histogram_quantile(0.9, sum by (le) (rate($M_bucket{$L}[4m])))`,
		`histogram_avg(sum(rate($M{$L}[4m])))`, `histogram_count(sum(rate($M{$L}[4m])))`, `sum(changes($M{$L}[4m]))`}
	return slices.ContainsFunc(forms, func(form string) bool {
		d := c.in.draw(fill.Replace(form))
		apart := math.Abs(math.Log(d.during/d.before)-math.Log(c.during/c.before)) > math.Ln2
		return d.shows(c.f.Kind) && (!apart || c.f.Kind == Appeared || c.f.Kind == Vanished)
	})
}

// checkShare draws the expression without the finding's series. The change may count from the baseline's mean or trend.
func (c claim) checkShare() {
	f, expression := c.f, c.in.report.Expression
	if f.Share == 0 {
		return
	}
	whole := c.in.draw(expression.Query)
	rest := c.in.drawFrom(c.in.sourceWithout(func(ls labels.Labels) bool {
		if p := f.Peers; p != nil && slices.Contains(p.First, ls.Get(p.Label)) {
			ls = labels.NewBuilder(ls).Set(p.Label, f.Labels[p.Label]).Labels()
		}
		return carriesAll(ls, f.Labels)
	}), expression.Query, 0)
	ofMean := min(1, 1-(rest.during-rest.before)/(whole.during-whole.before))
	ofTrend := min(1, 1-(rest.during-rest.trend())/(whole.during-whole.trend()))
	if f.Share < min(ofMean, ofTrend)-0.15 || f.Share > max(ofMean, ofTrend)+0.15 {
		c.refute("the share is %.2f, but %.2f of the change is gone without these series", f.Share, ofMean)
	}
}

// discountOutliers takes the baseline's median, if its mean is further from it than a tenth of the change.
func (d *drawing) discountOutliers() {
	middle := slices.Sorted(slices.Values(d.baseline))[len(d.baseline)/2]
	if math.Abs(d.before-middle) > math.Abs(d.during-middle)/10 {
		d.before = middle
	}
}
