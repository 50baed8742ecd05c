package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
)

func expandForTwo(t *testing.T, text string, bounded bool) (values []string, samples promql.Vector) {
	samples = promql.Vector{{Metric: labels.FromStrings("a", "1", "b", "2"), F: 1234}, {Metric: labels.FromStrings("a", "x")}}
	e := expansion{group: &Group{plan: newPlan(nil, &Settings{})}, alert: "A", at: time.Unix(0, 0), samples: samples}
	return e.fields(t.Context(), newFields(labels.FromStrings("f", text), bounded))[0], samples
}

// FuzzTemplate wants Prometheus's text, although all samples share one expansion and loops are counted.
func FuzzTemplate(f *testing.F) {
	for _, text := range []string{
		"plain }}", " {{ $value | humanize }} {", "{{ $.Labels.a }}{{ $labels.none -}} \n", "{{ humanize $labels.a }}", `{{ "\xff\x00\xff" }}`,
		"{{ range $k, $v := $labels }} {{ $k }} {{ else }}none{{ end }}", "{{ range $labels -}} \n {{ . }}{{ end }}", "{{ range 2 }} {{- . }}{{ end }}",
		"{{ range 2 }}{{/* c */}} {{ if . }}{{ range 2 }}{{ end }}{{ end }}{{ end }}", `{{ define "t" }} <{{ . }}>{{ end }}{{ template "t" $labels.a }}`,
		`{ {{- printf "%5.1f%% %*d" $value 3 4 | toUpper }}`, `{{ (args 1 "x").arg1 }}{{ (args 1).none }}{{ (toTime 5).Format "2006" }}{{ toDuration 5 }}`,
		`{{ $x := 1 }}{{ range 3 }}{{ $x = print $x . }}{{ break }}{{ end }}{{ $x }}`, `{{ reReplaceAll "(.)" "<$1>" $labels.a | html }}{{ $labels }}`,
		`{{ if gt $value 9.0 }}a{{ else if or $labels.b (match "x" $labels.a) }}b{{ end }}{{ block "b" 1 }}{{ . }}{{ end }}`,
	} {
		f.Add(text, false)
		f.Add(text, true)
	}
	f.Fuzz(func(t *testing.T, text string, bounded bool) {
		if strings.Contains(text, "query") {
			t.Skip("there is no database")
		}
		got, samples := expandForTwo(t, text, bounded)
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

func TestACutTextSaysSo(t *testing.T) {
	got, _ := expandForTwo(t, `{{ printf "%70000d" 1 }}`, false)
	if len(got[0]) != expandedBytesMax || !strings.HasSuffix(got[0], "<cut at 64 KiB>") {
		t.Errorf("%d bytes: %q", len(got[0]), strings.TrimSpace(got[0]))
	}
}

func TestRunawayTemplatesEnd(t *testing.T) {
	for _, text := range []string{
		"{{ with 1 }}{{ range 99999999999 }}{{ end }}{{ end }}",
		`{{ define "t" }}{{ template "t" }}{{ template "t" }}{{ end }}{{ template "t" }}`,
	} {
		if got, _ := expandForTwo(t, text, true); !strings.Contains(got[1], "steps") {
			t.Errorf("%s: %q", text, got)
		}
	}
}

//test:unraced
func TestTemplatesOfStoredGroupsHaveBoundedMemory(t *testing.T) {
	const large = `{{ $x := printf "%900000d" 1 }}`
	for _, text := range []string{
		large + `{{ range 7 }}{{ $x = print $x $x }}{{ end }}`, large + `{{ range 7 }}{{ $x = args $x $x }}{{ end }}`,
		large + `{{ range 99 }}{{ $x }}{{ end }}`, large + `{{ reReplaceAll "" $x (slice $x 0 99) }}`,
		`{{ printf "` + strings.Repeat("%[1]*[1]d", 99) + `" 900000 }}`, "{{ range 9999 }}" + strings.Repeat("x", 9999) + "{{ end }}",
	} {
		if got, _ := expandForTwo(t, text, true); !strings.Contains(got[0], "more than 32 MiB") {
			t.Errorf("%.99s: %.200q", text, got[0])
		}
	}
}
