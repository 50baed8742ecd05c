package rules

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// A second server may forward series that differ from the first server's in one label. No shipped rule may fail for that.
// If the label is cluster, each rule must also give what it gives for each server alone.
//
//test:unraced
func TestASecondClusterChangesNoResultOfAShippedRule(t *testing.T) {
	own, err := os.ReadFile("../docs/alerts.yml")
	must(t, err)
	files := definition.Parser{}.Files([]string{definition.HostAlerts, definition.ServiceAlerts, definition.KubernetesAlerts})
	files = append(files, definition.Parser{}.File("alerts.yml", own))
	must(t, definition.Errors(files))
	for _, file := range files {
		// These recordings follow an agent or a machine through changes of its other labels.
		joinsSenders := file.Path == "builtin:targets" || file.Path == "builtin:collector"
		for _, group := range file.Groups {
			for _, rule := range group.Rules {
				t.Run(rule.Alert+rule.Record, func(t *testing.T) { compareClusters(t, rule, joinsSenders) })
			}
		}
	}
}

// compareClusters evaluates a rule on random samples of two servers.
func compareClusters(t *testing.T, rule rulefmt.Rule, joinsSenders bool) {
	inputs := inputsOf(t, rule.Expr)
	for seed := range uint64(12) {
		first := randomServer{inputs: inputs, seed: 2 * seed}
		second := randomServer{inputs: inputs, seed: 2*seed + 1, label: "site"}
		resultFor(t, rule.Expr, first, second)
		second.label = "cluster"
		together := resultFor(t, rule.Expr, first, second)
		apart := append(resultFor(t, rule.Expr, first), resultFor(t, rule.Expr, second)...)
		if rule.Alert == "VarveDown" { // Its absent() asks whether any server reports.
			apart = slices.DeleteFunc(apart, isUnlabelled)
			together = slices.DeleteFunc(together, isUnlabelled)
		}
		slices.Sort(apart)
		if !joinsSenders && !slices.Equal(together, apart) {
			t.Fatalf("seed %d: two clusters give %q, and each alone %q", seed, together, apart)
		}
	}
}

func isUnlabelled(result string) bool { return strings.HasPrefix(result, "{}") }

// inputsOf returns a series for each selector of an expression. All have the same job and instance, unless a matcher forbids that.
func inputsOf(t *testing.T, text string) (inputs []labels.Labels) {
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(text)
	must(t, err)
	for _, matchers := range parser.ExtractSelectors(expr) {
		builder := labels.NewBuilder(labels.FromStrings("job", "varve", "instance", "localhost:7480"))
		for _, m := range matchers {
			// The last value passes a negative matcher, and a pattern of status codes.
			candidates := append([]string{builder.Get(m.Name), m.Value, "500"}, m.SetMatches()...)
			if i := slices.IndexFunc(candidates, m.Matches); i >= 0 {
				builder.Set(m.Name, candidates[i])
			}
		}
		input := builder.Labels()
		if strings.HasSuffix(input.Get(series.MetricName), "_bucket") {
			inputs = append(inputs, builder.Set("le", "1").Labels())
			input = builder.Set("le", "+Inf").Labels()
		}
		inputs = append(inputs, input)
	}
	slices.SortFunc(inputs, labels.Compare)
	inputs = slices.CompactFunc(inputs, labels.Equal)
	return slices.DeleteFunc(inputs, func(ls labels.Labels) bool { return !ls.Has(series.MetricName) })
}

// randomServer sends some of a rule's inputs. Each is constant or grows.
type randomServer struct {
	inputs []labels.Labels
	seed   uint64
	label  string // its external label, if any
}

func (s randomServer) send(w *kubeWatch, minutes float64) {
	random := rand.New(rand.NewPCG(s.seed, 0))
	var batch series.Batch
	for _, input := range s.inputs {
		if random.IntN(4) == 0 {
			continue
		}
		if s.label != "" {
			input = labels.NewBuilder(input).Set(s.label, "edge").Labels()
		}
		batch.AddSeries(input)
		level := []float64{0, 0, 1, 1, 5000, float64(w.time(minutes).Unix())}[random.IntN(6)]
		growth := []float64{0, 100}[random.IntN(2)]
		for minute := 0.0; minute <= minutes; minute += kubeTick.Minutes() {
			batch.AddSample(w.time(minute).UnixMilli(), 0, level+growth*minute)
		}
	}
	w.append(&batch)
}

// resultFor returns the sorted result of an expression in a store to which some servers have sent.
func resultFor(t *testing.T, expr string, servers ...randomServer) (result []string) {
	const minutes = 30
	w := newKubeWatch(t, time.Unix(1.8e9, 0))
	for _, server := range servers {
		server.send(w, minutes)
	}
	vector, _, _, err := w.store.Query(t.Context(), series.DefaultTenant, expr, w.time(minutes))
	if err != nil {
		t.Fatalf("seed %d: %v", servers[0].seed/2, err)
	}
	for _, s := range vector {
		result = append(result, fmt.Sprint(s.Metric, " ", s.F))
	}
	slices.Sort(result)
	return result
}
