package fromgrafana

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

const defaultFrom = "now-6h" // Grafana's

// recentRangeMax is the longest range of a panel by which its author means "now", and excludes the series that have ended.
const recentRangeMax = 15 * time.Minute

var (
	rangeVariable    = regexp.MustCompile(`\$(__range(_s|_ms)?\b|\{__range(_s|_ms)?\})`)
	intervalVariable = regexp.MustCompile(`\$\{?__interval`)
	calendarTime     = regexp.MustCompile(`^now(?:-(\d{1,4})([smhdwMQy]))?(?:/f?([mhdwMQy]))?$`)
	stepOrStart      = regexp.MustCompile(`\$\{?__(interval|from)`)
)

// duration returns 0 for a text that is no duration.
func duration(text string) time.Duration {
	d, err := model.ParseDuration(text)
	if err != nil {
		return 0
	}
	return time.Duration(d)
}

func isTime(text string) bool {
	ago, relative := strings.CutPrefix(text, "now-")
	if relative {
		return duration(ago) > 0
	}
	_, err := time.Parse(time.RFC3339, text)
	return text == "now" || err == nil
}

// calendarUnits are those that Prometheus lacks.
var calendarUnits = map[string]int{"M": 30, "Q": 90} // in days

func calendarDuration(count int, unit string) time.Duration {
	if days, ok := calendarUnits[unit]; ok {
		count, unit = count*days, "d"
	}
	return duration(strconv.Itoa(count) + unit)
}

// readCalendarTime reads a time such as now-1M/d. It returns zeros for any other text.
func readCalendarTime(text string) (ago, rounding time.Duration) {
	parts := calendarTime.FindStringSubmatch(text)
	if parts == nil {
		return 0, 0
	}
	count, _ := strconv.Atoi(parts[1]) // It may be empty.
	return calendarDuration(count, parts[2]), calendarDuration(1, parts[3])
}

// similarFrom returns the start of a range that ends now, and is about as long as one that follows the calendar.
func similarFrom(from, to string) string {
	start, rounding := readCalendarTime(from)
	end, _ := readCalendarTime(to)
	if length := max(start-end, rounding); length > 0 {
		return "now-" + model.Duration(length).String()
	}
	return defaultFrom
}

// autoInterval converts the option "auto" of an interval variable. The defaults are Grafana's.
func autoInterval(in object) string {
	parts, err := strconv.Atoi(in.text("auto_count"))
	if err != nil || parts < 1 {
		parts = 30
	}
	return views.AutoInterval(parts, cmp.Or(duration(in.text("auto_min")), 10*time.Second))
}

func (c *conversion) convertTimes(board object) {
	c.view.From = cmp.Or(oneLine(board.text("time", "from")), defaultFrom)
	c.view.To = cmp.Or(oneLine(board.text("time", "to")), "now")
	if !isTime(c.view.From) || !isTime(c.view.To) {
		from := similarFrom(c.view.From, c.view.To)
		c.report.noteDashboard(Changed, fmt.Sprintf("It opens with the range %s to now instead of %s to %s.", from, c.view.From, c.view.To))
		c.view.From = from
		c.view.To = "now"
	}
	if every := duration(board.text("refresh")); every > 0 {
		for _, offered := range []string{"5s", "10s", "30s", "1m", "5m"} {
			c.view.Refresh = offered
			if duration(offered) >= every {
				break
			}
		}
	}
}

// convertOwnTime handles a panel with a time range of its own.
func (p *panelDraft) convertOwnTime() {
	if shift := oneLine(p.in.text("timeShift")); strings.Trim(shift, "0smhd") != "" {
		p.changes.addf("It shows the dashboard's time range, which Grafana shifts back by %s.", shift)
	}
	from := oneLine(p.in.text("timeFrom"))
	if from == "" {
		return
	}
	length := duration(strings.TrimPrefix(from, "now-"))
	for _, q := range p.queries {
		readsPoints := p.out.Layout == "" || stepOrStart.MatchString(q.expr)
		if q.style.Reduce == "last" && length > 0 && length <= recentRangeMax {
			q.style.Reduce = ""
		}
		reduces := q.reducesRange()
		if !readsPoints && !reduces && !rangeVariable.MatchString(q.expr) { // The last value is the same in any range.
			continue
		}
		inexpressible := readsPoints || reduces && !q.fitsSubquery()
		if inexpressible || length < time.Second {
			p.changes.addf("It covers the dashboard's time range instead of its own (%s).", from)
			continue
		}
		q.expr = fixRange(q.expr, length)
		if reduces {
			q.reduceBySubquery(length)
		}
		if suffix := fmt.Sprintf("(last %s)", model.Duration(length)); !strings.HasSuffix(p.out.Title, suffix) {
			p.out.Title = oneLine(p.out.Title + " " + suffix)
		}
	}
}

func (q *queryDraft) fitsSubquery() bool {
	return slices.Contains([]string{"mean", "min", "max"}, q.style.Reduce) && q.parsed.Type() == parser.ValueTypeVector && !q.needsName()
}

// reduceBySubquery has the server reduce about as many points as a panel has.
func (q *queryDraft) reduceBySubquery(length time.Duration) {
	const points = 240
	step := max(time.Second, (length / points).Truncate(time.Second))
	window := fmt.Sprintf("[%s:%s]", model.Duration(length), model.Duration(step))
	q.expr = aggregations[q.style.Reduce] + "_over_time(" + enclosed(q.expr) + window + ")"
	q.style.Reduce = ""
}

func fixRange(expr string, length time.Duration) string {
	return rangeVariable.ReplaceAllStringFunc(expr, func(found string) string {
		switch strings.Trim(found, "${}") {
		case "__range_s":
			return strconv.FormatInt(int64(length.Seconds()), 10)
		case "__range_ms":
			return strconv.FormatInt(length.Milliseconds(), 10)
		}
		return model.Duration(length).String()
	})
}

// reducesRange reports whether a number depends on all points of the range.
func (q *queryDraft) reducesRange() bool { return q.style.Reduce != "" && q.style.Reduce != "last" }

// convertMinimum returns a duration, a variable, or "".
func (c *conversion) convertMinimum(text string) string {
	step := c.convertTitle(strings.TrimPrefix(text, ">"))
	if asNumber(step) != nil {
		step += "s"
	}
	if duration(step) > 0 || c.variable(referredName(step)) != nil {
		return step
	}
	return ""
}

func (q *queryDraft) intervalFactor() int {
	return int(min(max(*cmp.Or(q.in.number("intervalFactor"), new(1.0)), 1), views.IntervalFactorMax))
}

// convertStep keeps the minimum steps. The queries of a panel share one interval factor.
func (c *conversion) convertStep(p *panelDraft) {
	const fewPoints = 50
	p.out.MinInterval = c.convertMinimum(p.in.text("interval"))
	factor, stepsDiffer := views.IntervalFactorMax, false
	for _, q := range p.queries {
		q.style.MinStep = c.convertMinimum(q.in.text("interval"))
		stepsDiffer = stepsDiffer || q.style.MinStep != p.queries[0].style.MinStep
		factor = min(factor, q.intervalFactor())
	}
	if factor > 1 {
		p.out.IntervalFactor = factor
	}
	points := p.in.number("maxDataPoints")
	hasFewPoints := points != nil && *points > 0 && *points < fewPoints
	for _, q := range p.queries {
		if !stepsDiffer {
			p.out.MinStep = q.style.MinStep
			q.style.MinStep = ""
		}
		stepIsWindow := referredName(q.in.text("interval")) == "__rate_interval"
		otherInterval := hasFewPoints || q.intervalFactor() != factor || stepIsWindow
		switch {
		case otherInterval && intervalVariable.MatchString(q.expr) && q.style.Reduce != "sum":
			p.changes.addf("Query %s gets another $__interval than in Grafana.", q.ref)
		case hasFewPoints && strings.Contains(q.expr, "__rate_interval"):
			p.changes.addf("Query %s gets another $__rate_interval than in Grafana, which limits the panel to %g points.", q.ref, *points)
		}
		hasStatistic := q.reducesRange() || slices.ContainsFunc(p.out.Legend, func(reducer string) bool { return reducer != "last" })
		if hasStatistic && stepIsWindow {
			p.changes.addf("Query %s ignores its Min step $__rate_interval, so a mean or sum covers more points than in Grafana.", q.ref)
		}
		if hasStatistic && q.intervalFactor() != factor {
			p.changes.addf("Its queries share one resolution, so a mean or sum covers more points than in Grafana.")
		}
		switch {
		case q.style.MinStep == "" || p.out.Layout != "": // Only the lines of a graph share their times.
		case slices.Contains(p.out.Legend, "sum"):
			p.changes.addf("Query %s is calculated from the points of the panel's step instead of its own (%s).", q.ref, q.style.MinStep)
		default:
			p.redrawings.addf("Query %s is drawn at the panel's step instead of its own (%s).", q.ref, q.style.MinStep)
		}
	}
}
