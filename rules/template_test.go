package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
)

func expandForTwo(t *testing.T, text string) (values []string, samples promql.Vector) {
	samples = promql.Vector{{Metric: labels.FromStrings("a", "1", "b", "2"), F: 1234}, {Metric: labels.FromStrings("a", "x")}}
	e := expansion{group: &Group{plan: newPlan(nil, &Settings{})}, alert: "A", at: time.Unix(0, 0), samples: samples}
	return e.fields(t.Context(), newFields(labels.FromStrings("f", text)))[0], samples
}

// FuzzTemplate wants Prometheus's text, although all samples share one expansion and loops are counted.
func FuzzTemplate(f *testing.F) {
	for _, text := range []string{
		"plain }}", " {{ $value | humanize }} {", "{{ $.Labels.a }}{{ $labels.none -}} \n", "{{ humanize $labels.a }}", `{{ "\xff\x00\xff" }}`,
		"{{ range $k, $v := $labels }} {{ $k }} {{ else }}none{{ end }}", "{{ range $labels -}} \n {{ . }}{{ end }}", "{{ range 2 }} {{- . }}{{ end }}",
		"{{ range 2 }}{{/* c */}} {{ if . }}{{ range 2 }}{{ end }}{{ end }}{{ end }}", `{{ define "t" }} <{{ . }}>{{ end }}{{ template "t" $labels.a }}`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "query") {
			t.Skip("there is no database")
		}
		got, samples := expandForTwo(t, text)
		for i, s := range samples {
			if strings.Contains(got[i], "more than") || len(got[i]) >= expandedBytesMax {
				t.Skip("Prometheus has no such limit")
			}
			data := template.AlertTemplateData(s.Metric.Map(), nil, "", s)
			reference := template.NewTemplateExpander(t.Context(), variables+text, "__alert_A", data, 0, nil, &new(Settings).ExternalURL, nil)
			if reference.ParseTest() != nil {
				t.Skip("no valid rule has it")
			}
			want, err := reference.Expand()
			if err != nil && !strings.HasPrefix(got[i], "<error") || err == nil && got[i] != want && got[i] != strings.ToValidUTF8(want, "\uFFFD") {
				t.Errorf("got %q, want %q (%v)", got[i], want, err)
			}
		}
	})
}

func TestRunawayTemplatesEnd(t *testing.T) {
	for _, text := range []string{
		"{{ with 1 }}{{ range 99999999999 }}{{ end }}{{ end }}",
		`{{ define "t" }}{{ template "t" }}{{ template "t" }}{{ end }}{{ template "t" }}`,
	} {
		if got, _ := expandForTwo(t, text); !strings.Contains(got[1], "steps") {
			t.Errorf("%s: %q", text, got)
		}
	}
}
