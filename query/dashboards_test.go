package query

import (
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/teststorage"

	"github.com/varve-db/varve/series"
)

// TestPublicDashboards gives the same samples to Varve and to Prometheus's own storage and
// engine. Each query must have the same answer in both, and that answer must hold a number.
// The files in testdata/dashboards have one command a line:
//
//	let NAME TEXT      $NAME stands for TEXT in later lines
//	KIND SERIES        samples of a counter, gauge, histogram, or the constant one or zero
//	scrape FILE LABELS samples for every node_ series of an exposition in testdata/scrapes
//	record NAME EXPR   a query whose answer is also stored
//	query EXPR
//
// A line with <<a b>> stands for one line with a and one with b. Equal groups change together.
//
//test:unraced
func TestPublicDashboards(t *testing.T) {
	for _, name := range []string{"node", "kubernetes"} {
		t.Run(name, func(t *testing.T) {
			data := newDashboardData(t, teststorage.New(t))
			var queries []string
			for _, line := range readDashboardScript(t, "testdata/dashboards/"+name+".txt") {
				command, rest, _ := strings.Cut(line, " ")
				first, second, _ := strings.Cut(rest, " ")
				switch command {
				case "query":
					queries = append(queries, rest)
				case "record":
					queries = append(queries, second)
					data.record(first, second)
				case "scrape":
					data.scrape(first, data.parse(second))
				default:
					data.generate(command, data.parse(rest))
				}
			}
			compareDashboard(t, data, queries)
			t.Logf("%d queries over %d series", len(queries), len(data.world.series))
		})
	}
}

func compareDashboard(t *testing.T, data *dashboardData, queries []string) {
	db := data.world.load(t)
	defer func() { _ = db.Close() }()
	engine, from := New(Options{}), Local(db, series.DefaultTenant)
	start, end := time.UnixMilli(data.world.from), time.UnixMilli(data.world.to)
	for _, text := range queries {
		for _, r := range []Request{{Query: text, Start: start, End: end, Step: 45 * time.Second}, {Query: text, Start: end, End: end}} {
			want, got := answerOf(text, &Result{Value: data.askPrometheus(r)}, nil), ask(t.Context(), engine, from, r)
			if !slices.ContainsFunc(want.points, func(p answerPoint) bool { return !math.IsNaN(p.float) && !math.IsInf(p.float, 0) }) {
				t.Errorf("%s at a step of %v has no number", text, r.Step)
			}
			if got.err != "" || !slices.EqualFunc(want.sorted().points, got.sorted().points, sameButForRounding) {
				t.Errorf("%s at a step of %v\nPrometheus: %s\nVarve: %s", text, r.Step, want, got)
			}
		}
	}
}

// sameButForRounding allows for the order of a sum, which Prometheus does not fix.
func sameButForRounding(a, b answerPoint) bool {
	if math.Abs(a.float-b.float) <= 1e-12*min(math.Abs(a.float), math.Abs(b.float), math.MaxFloat64) {
		b.float = a.float
	}
	return samePoint(a, b)
}

func readDashboardScript(t *testing.T, path string) (lines []string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{"1": "$1"} // of label_replace
	for line := range strings.Lines(string(text)) {
		line = os.Expand(strings.TrimSpace(line), func(name string) string {
			if variables[name] == "" {
				t.Fatalf("%s: unknown variable %s", path, name)
			}
			return variables[name]
		})
		if definition, found := strings.CutPrefix(line, "let "); found {
			name, value, _ := strings.Cut(definition, " ")
			variables[name] = value
		} else if line != "" && line[0] != '#' {
			lines = append(lines, expandAlternatives(line)...)
		}
	}
	return lines
}

var alternativesPattern = regexp.MustCompile(`<<(.*?)>>`)

func expandAlternatives(line string) (lines []string) {
	group := alternativesPattern.FindStringSubmatch(line)
	if group == nil {
		return []string{line}
	}
	for word := range strings.FieldsSeq(group[1]) {
		lines = append(lines, expandAlternatives(strings.ReplaceAll(line, group[0], word))...)
	}
	return lines
}

func withLabel(ls labels.Labels, name, value string) labels.Labels {
	return labels.NewBuilder(ls).Set(name, value).Labels()
}
