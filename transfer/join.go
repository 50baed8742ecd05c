package transfer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/series"
)

// serviceName marks the series that a server has stored of OTLP without translation.
const serviceName = "service.name"

const keepOTLPNames = "the server translates the names of OTLP, unless it has " +
	"--otlp.translation-strategy=NoTranslation --otlp.promote-resource-attributes='*'"

// unitWords are what the translation of OTLP adds to a name.
var unitWords = strings.Fields(`total ratio percent per second minute hour day days hours minutes seconds milliseconds microseconds
	nanoseconds bytes kibibytes mebibytes gibibytes kilobytes megabytes gigabytes meters volts amperes joules watts grams celsius hertz`)

func wordsOf(name string) []string {
	return strings.FieldsFunc(name, func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) })
}

// stem is the same for a metric of OTLP and its translation.
func stem(name string) string {
	return strings.Join(slices.DeleteFunc(wordsOf(name), func(word string) bool { return slices.Contains(unitWords, word) }), "_")
}

// translated returns the label that an attribute of OTLP becomes.
func translated(name string) string {
	switch {
	case name == "service.instance.id":
		return "instance"
	case strings.ContainsAny(name, ".-"):
		return strings.Join(wordsOf(name), "_")
	}
	return name
}

// usualValue is the same for all spellings of a value.
func usualValue(l labels.Label) string {
	switch l.Name {
	case "le", "quantile":
		if v, err := strconv.ParseFloat(l.Value, 64); err == nil {
			return labels.FormatOpenMetricsFloat(v)
		}
	case "db":
		return strings.TrimSuffix(l.Value, "/"+influx.DefaultPolicy)
	}
	return l.Value
}

// jobOf returns the job that a series has, or would get by OTLP.
func jobOf(ls labels.Labels) string {
	return cmp.Or(ls.Get("job"), strings.TrimPrefix(ls.Get("service.namespace")+"/"+ls.Get(serviceName), "/"))
}

// foresee says why this server would store a series' sender under other labels, if it would.
func foresee(old labels.Labels, fromStore bool) string {
	if old.Has(serviceName) && !old.Has("job") {
		return keepOTLPNames + ", and it adds the label job"
	}
	for _, name := range []string{"le", "quantile"} {
		if value := old.Get(name); fromStore && value != usualValue(labels.Label{Name: name, Value: value}) {
			return fmt.Sprintf(`this server's scrapes and Prometheus 3 store %s="1" as "1.0"`, name)
		}
	}
	ofLineProtocol := strings.HasSuffix(metricOf(old), "_value") && !old.Has("job")
	if fromStore && ofLineProtocol && !old.Has("db") {
		return "the database or bucket of InfluxDB's line protocol becomes the label db"
	}
	return ""
}

// distance counts the labels in which live differs from old. It is 0 unless a change of servers explains them.
func distance(old, live labels.Labels) (n int) {
	from, to := metricOf(old), metricOf(live)
	ofOTLP := old.Has(serviceName) || strings.Contains(from, ".")
	ofLineProtocol := live.Has("db") && !live.Has("job")
	hasField := to == from+"_value" || ofLineProtocol && strings.HasPrefix(to, from+"_")
	isTranslated := ofOTLP && stem(from) == stem(to)
	sameMetric := from == to || hasField || isTranslated
	explained := sameMetric && jobOf(old) == jobOf(live)
	missing, extra := 0, live.Len()
	old.Range(func(l labels.Label) {
		value := cmp.Or(live.Get(l.Name), live.Get(translated(l.Name)))
		if value == "" {
			missing++
			return
		}
		extra--
		if live.Get(l.Name) != l.Value {
			n++
			explained = explained && (l.Name == series.MetricName || usualValue(l) == usualValue(labels.Label{Name: l.Name, Value: value}))
		}
	})
	tradesLabels := missing > 0 && extra > 0 // Only the translation of OTLP does that.
	if !explained || tradesLabels && !ofOTLP {
		return 0
	}
	return n + missing + extra
}

// successorOf finds none if several are equally near, such as the parts of a total.
func successorOf(old labels.Labels, candidates []labels.Labels) (live labels.Labels, found bool) {
	least := 0
	for _, ls := range candidates {
		if n := distance(old, ls); n > 0 && (least == 0 || n <= least) {
			live, found, least = ls, n != least, n
		}
	}
	return live, found
}

// join is a command that gives history the labels of its successors. Many metrics can share one.
type join struct {
	matchers, flags string
	changes         int
	partial         bool // It selects only its specimen.
	translates      bool
}

// joinOf selects all series that need the same change. Peers are live series, and tell whether an added label has other values.
func joinOf(old, live labels.Labels, peers []labels.Labels) (j join) {
	names := labelNamesOf([]labels.Labels{old, live, labels.FromStrings("job", "-")})
	var copies, copied []string
	old.Range(func(l labels.Label) {
		if to := translated(l.Name); !old.Has(to) && live.Has(to) {
			copies = append(copies, fmt.Sprintf("{source_labels: [%q], target_label: %q}", l.Name, to))
			copied = append(copied, l.Name, to)
		}
	})
	if len(copies) > 0 {
		j.flags = " --relabel=<(echo " + terminal.ShellWord("["+strings.Join(copies, ", ")+"]") + ")"
	}
	j.translates = strings.Contains(metricOf(old), ".") && !strings.Contains(metricOf(live), ".")
	j.partial = slices.ContainsFunc(peers, func(peer labels.Labels) bool {
		return metricOf(peer) == metricOf(live) && jobOf(peer) == jobOf(live) && slices.ContainsFunc(names, func(name string) bool {
			return !old.Has(name) && !slices.Contains(copied, name) && peer.Get(name) != live.Get(name)
		})
	})
	for _, name := range names {
		from, to := old.Get(name), live.Get(name)
		if from != to {
			j.changes++
			if to == "" || !slices.Contains(copied, name) {
				j.flags += " --set=" + terminal.ShellWord(name+"="+to)
			}
		}
		ofSender := slices.Contains([]string{"job", "db", serviceName, "service.namespace"}, name)
		// Attributes of OTLP are moved or dropped whatever their values.
		droppedAttribute := to == "" && old.Has(serviceName)
		anyValue := from != "" && (slices.Contains(copied, name) || droppedAttribute)
		valueMatters := from != to && !anyValue
		switch {
		case name == series.MetricName:
		case ofSender || j.partial || valueMatters:
			j.matchers += "," + labels.MustNewMatcher(labels.MatchEqual, name, from).String()
		case anyValue:
			j.matchers += "," + labels.MustNewMatcher(labels.MatchNotEqual, name, "").String()
		}
	}
	return j
}

// joinWarnings puts the commands with more changes first, because one with fewer may select their series too.
func joinWarnings(joins map[join][]string, correct string) []string {
	if len(joins) == 0 {
		return nil
	}
	const metricsOfCommand = 100
	lines := []string{"history and live samples of the metrics below are different series. If both come from the same sender, " +
		"run these commands after the import, in this order. They need web.enable-admin-api, and give the history the live labels:"}
	order := slices.SortedFunc(maps.Keys(joins), func(x, y join) int {
		return cmp.Or(y.changes-x.changes, cmp.Compare(x.matchers, y.matchers), cmp.Compare(x.flags, y.flags))
	})
	for _, j := range order {
		for metrics := range slices.Chunk(slices.Compact(joins[j]), metricsOfCommand) {
			selector := "{" + anyOf(series.MetricName, metrics...).String() + j.matchers + "}"
			lines = append(lines, correct+" --match="+terminal.ShellWord(selector)+j.flags)
		}
	}
	if slices.ContainsFunc(order, func(j join) bool { return j.partial }) {
		lines = append(lines, "An added label has several values, so its commands select single series. Further series may need the same.")
	}
	if slices.ContainsFunc(order, func(j join) bool { return j.translates }) {
		lines = append(lines, "Dashboards then need the new names: "+keepOTLPNames)
	}
	return []string{strings.Join(lines, "\n")}
}
