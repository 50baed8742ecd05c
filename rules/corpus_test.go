package rules

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	promrules "github.com/prometheus/prometheus/rules"
)

// corpus lists sets of rule files: the fixtures and the mixins in the modules of Prometheus and
// Alertmanager, one set for what they lack, and the patterns of VARVE_RULE_FILES.
func corpus(t *testing.T) (paths []string) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/prometheus/prometheus", "github.com/prometheus/alertmanager").Output()
	must(t, err)
	modules := strings.Split(strings.TrimSpace(string(out)), "\n")
	for _, pattern := range append(filepath.SplitList(os.Getenv("VARVE_RULE_FILES")),
		modules[0]+"/rules/fixtures/*.yaml", modules[0]+"/model/rulefmt/testdata/*.yaml", modules[0]+"/cmd/promtool/testdata/rules.yml",
		renderMixin(t, modules[0]+"/documentation/prometheus-mixin"), renderMixin(t, modules[1]+"/doc/alertmanager-mixin"), "testdata/features.yml",
	) {
		matches, err := filepath.Glob(pattern)
		if err != nil || len(matches) == 0 {
			t.Fatalf("%s matches nothing (%v)", pattern, err)
		}
		paths = append(paths, matches...)
	}
	return paths
}

// renderMixin writes the alerts of a mixin as a rule file. Their Jsonnet is regular enough to do
// without an interpreter.
func renderMixin(t *testing.T, folder string) string {
	text, err := os.ReadFile(filepath.Join(folder, "alerts.libsonnet"))
	must(t, err)
	for suffix, setting := range map[string]string{"Selector": `job="app"`, "Labels": "job", "Name": "{{$labels.instance}}", "RegEx": "pager"} {
		text = regexp.MustCompile(`%\(\w+`+suffix+`\)s`).ReplaceAllLiteral(text, []byte(setting))
	}
	alert := regexp.MustCompile(`(?s)alert: '(\w+)',\s*expr: \|\|\|(.*?)\|\|\|.*?'for': '(\w+)'.*?description: '([^\n]*)'`)
	file := "groups:\n- name: mixin\n  rules:\n"
	for _, m := range alert.FindAllStringSubmatch(strings.ReplaceAll(string(text), "%%", "%"), -1) {
		file += fmt.Sprintf("  - {alert: %s, expr: %q, for: %s, annotations: {description: %q}}\n", m[1], m[2], m[3], m[4])
	}
	path := filepath.Join(t.TempDir(), filepath.Base(folder)+".yml")
	must(t, os.WriteFile(path, []byte(file), 0o600))
	return path
}

// signal is an input series. Its behaviour changes now and then, so that alerts come and go.
type signal struct {
	labels labels.Labels
	mode   int
	value  float64
}

// signalsFor returns series for every selector of the groups that no rule writes.
func signalsFor(groups []*promrules.Group, random *rand.Rand) (signals []*signal) {
	found, written := map[string]labels.Labels{}, map[string]bool{alertsMetric: true, "": true}
	for _, g := range groups {
		for _, r := range g.Rules() {
			written[r.Name()] = true
			for _, selector := range parser.ExtractSelectors(r.Query()) {
				for _, ls := range seriesFor(selector) {
					found[ls.String()] = ls
				}
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if !written[found[key].Get("__name__")] {
			signals = append(signals, &signal{labels: found[key], mode: random.IntN(4)})
		}
	}
	return signals
}

func seriesFor(selector []*labels.Matcher) (all []labels.Labels) {
	for _, host := range []string{"a", "b"} {
		b := labels.NewBuilder(labels.FromStrings("instance", host, "job", "app", "namespace", "n", "pod", host))
		for _, m := range selector {
			first, _, _ := strings.Cut(m.Value, "|")
			candidates := []string{b.Get(m.Name), strings.ReplaceAll(strings.Trim(first, "()"), ".", "0"), m.Value, "other"}
			if i := slices.IndexFunc(candidates, m.Matches); i >= 0 {
				b.Set(m.Name, candidates[i])
			}
		}
		if strings.HasSuffix(b.Get("__name__"), "_bucket") && b.Get("le") == "" {
			all = append(all, b.Set("le", "1").Labels())
			b.Set("le", "+Inf")
		}
		all = append(all, b.Labels())
	}
	return all
}

// next returns the value of the next scrape, or false during a gap.
func (s *signal) next(random *rand.Rand) (float64, bool) {
	if random.IntN(15) == 0 {
		s.mode = random.IntN(6)
	}
	switch s.mode {
	case 0, 1:
		s.value = float64(s.mode)
	case 2:
		s.value += float64(random.IntN(1000))
	case 3:
		s.value = float64(random.IntN(100))
	case 4:
		s.mode = 5
		return math.Float64frombits(value.StaleNaN), true
	}
	return s.value, s.mode != 5
}
