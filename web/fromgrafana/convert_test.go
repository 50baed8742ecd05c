package fromgrafana

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/dashboardfile"
	"github.com/varve-db/varve/web/views"
)

const plainPanel = `{"type":"graph","targets":[{"expr":"up"}]}`

var promQL = Options{Parse: parser.NewParser(parser.Options{}).ParseExpr}

// checkResult demands what holds for any file.
func checkResult(t *testing.T, r Result) {
	t.Helper()
	text, _ := json.Marshal(r.View)
	if _, err := views.Parse(text); err != nil || len(text) > views.BytesMax {
		t.Fatalf("the view of %d bytes cannot be stored: %v", len(text), err)
	}
	noted := 0
	for _, p := range r.View.Panels {
		noted += min(len(p.Note), 1)
	}
	if c := r.Report; c.Kept+c.Changed != len(r.View.Panels) || c.Panels != len(r.View.Panels)+c.LeftOut || c.Changed != noted {
		t.Fatalf("%d panels with %d notes have the report %+v", len(r.View.Panels), noted, c)
	}
}

// wantTexts converts a file. The JSON of the result has to have each "+ text", and no "- text".
func wantTexts(t *testing.T, file string, texts ...string) Result {
	t.Helper()
	r, err := Convert([]byte(file), promQL)
	if err != nil {
		t.Fatal(err)
	}
	checkResult(t, r)
	for _, p := range r.View.Panels {
		for _, query := range p.Queries {
			if _, err := promQL.Parse(views.Widen(query, r.View.Variables)[0]); err != nil {
				t.Errorf("%s: %v", query, err)
			}
		}
	}
	got, _ := json.Marshal(r)
	for _, text := range texts {
		if strings.Contains(string(got), text[2:]) != (text[0] == '+') {
			t.Errorf("want %s\nin %.3000s", text, got)
		}
	}
	return r
}

type panelCase struct {
	name, file, kind string
	texts            []string
}

func panelCases(t testing.TB) (all []panelCase) {
	text, err := os.ReadFile("testdata/panels.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		lines := strings.Split(block, "\n")
		file := fmt.Sprintf(`{"templating":{"list":[{"name":"host","query":"label_values(a)","includeAll":true}]},
"panels":[{"targets":[{"expr":"m"}],%s},%s]}`, lines[1], plainPanel)
		all = append(all, panelCase{lines[0], file, lines[2], lines[3:]})
	}
	return all
}

func TestPanels(t *testing.T) {
	for _, c := range panelCases(t) {
		t.Run(c.name, func(t *testing.T) {
			notes := wantTexts(t, c.file, c.texts...).Report.Notes
			if got := append(notes, Note{Kind: "kept"})[0]; got.Kind != c.kind {
				t.Errorf("got %+v, want %s", got, c.kind)
			}
		})
	}
}

var variableCases = map[string]string{
	`"query":{"query":"label_values(up{a=\"$b\",c=\"d\"}, e)"},"multi":true,"current":{"value":"mine"}`: `"label":"e",` +
		`"match":"up{a=\"$b\",c=\"d\"}","multiple":true,"kind":"label","first":true,"preferred":["mine"]}`,
	`"query":"label_values(e)","includeAll":true,"allValue":".*","regex":"/a(.)/i","sort":2`: `"regex":"(?i)a(.)","all":".*","descending":true`,
	`"query":"label_values(up == 1, e)","regex":"a.","hide":2`:                               `"kind":"query","regex":"^a.$","hidden":true`,
	`"query":"query_result(topk($b, up))"`:                                                   `"label":"","match":"topk($b, up)","kind":"query"`,
	`"query":"metrics(node_)"`:                                                               `"label":"__name__"`,
	`"query":"label_values(up{a=\"$a\"}, e)"`:                                                `text field instead of a menu, because it names $a`,
	`"query":"SHOW TAGS","datasource":{"type":"influxdb"},"current":{"value":["x","y"]}`:     `"values":["x|y"],"kind":"text"`,
	`"type":"custom","query":"One : 1, a\\,b,1","current":{"value":1}`:                       `"values":["1"],"kind":"list","options":["1","a,b"],"names":{"1":"One"}`,
	`"type":"interval","query":"1m","auto":true,"current":{"value":"$__auto_interval_a"}`:    `"","kind":"list","options":["$__auto_30_10","1m"]`,
	`"type":"constant","query":"${VAR_A}"`:                                                   `"options":["9100"],"hidden":true`,
	`"type":"adhoc","filters":[{"key":"a"}]`:                                                 `"note":"The dashboard's ad hoc filters do not apply."`,
}

func variableFile(fields string) string {
	return fmt.Sprintf(`{"__inputs":[{"name":"VAR_A","type":"constant","value":9100}],"panels":[%s],
"templating":{"list":[{"name":"a",%s},{"name":"b","type":"textbox"}]}}`, plainPanel, fields)
}

func TestVariables(t *testing.T) {
	for fields, want := range variableCases {
		wantTexts(t, variableFile(fields), "+ "+want)
	}
}

const export = `{"title":"A/B","time":{"from":"now/d"},"refresh":"15s","__inputs":[{"name":"DS","pluginId":"loki"}],
"__elements":{"lib":{"model":{"type":"graph","targets":[{"expr":"shared"}]}}},"panels":[
{"type":"row","title":"More","collapsed":true,"gridPos":{"y":9},"panels":[
  {"type":"graph","datasource":"${DS}","targets":[{"expr":"logs"}]},{"libraryPanel":{"uid":"lib"}},{"repeatPanelId":1}]},
{"type":"graph","gridPos":{"x":"12","y":0},"title":"Copy","datasource":"-- Dashboard --","targets":[{"panelId":1}]},
{"type":"graph","gridPos":{"y":0},"id":1,"targets":[{"expr":"first"}]}]}`

func TestAnExportKeepsItsOrderAndSections(t *testing.T) {
	wantTexts(t, export, `+ "name":"A-B","from":"now-1d","to":"now","refresh":"30s","panels":[{"queries":["first"]`,
		`+ "Copy","queries":["first"]`, `+ ["shared"],"unit":"short","styles":[{}],"section":"More","collapsed":true`,
		`+ "panels":4,"kept":3`, `+ data source loki`, `+ instead of now/d`)
}

func TestOldRows(t *testing.T) {
	file := fmt.Sprintf(`{"rows":[{"title":"A","panels":[%[1]s]},{"title":"B","collapse":true,"panels":[%[1]s]},{"title":"C","panels":[%[1]s]}]}`,
		plainPanel)
	wantTexts(t, file, `- "A"`, `+ "section":"B","collapsed":true`, `+ "section":"C"}`)
}

func TestWrappersAndEncodings(t *testing.T) {
	want, _ := json.Marshal(wantTexts(t, export))
	for _, file := range []string{
		`{"shop.json":` + export + "}",
		"kind: ConfigMap\ndata:\n a.json: |\n  " + strings.ReplaceAll(export, "\n", "\n  "),
		`{"meta":{},"dashboard":` + export + "}",
		`{"apiVersion":"dashboard.grafana.app/v1beta1","kind":"Dashboard","spec":` + export + "}",
		"\xef\xbb\xbf" + strings.ReplaceAll(export, "\n", "\r\n"),
		"\xff\xfe" + strings.Join(strings.Split(export, ""), "\x00") + "\x00",
	} {
		wantTexts(t, file, "+ "+string(want))
	}
}

func TestRefusals(t *testing.T) {
	for want, file := range map[string]string{
		"is empty":                " ",
		"line 2":                  "{\n]",
		"several dashboards":      `{"a.json":{"rows":[]},"b.json":{"rows":[]}}`,
		"HTML":                    "<html>",
		"2 dashboards":            `{"kind":"ConfigMap","data":{"a.json":"{\"rows\":[]}","b.json":"{\"rows\":[]}"}}`,
		"too large for one":       "kind: [" + strings.Repeat("a,", manifestMarksMax),
		"which the file lacks":    `{"elements":{},"layout":{"spec":{"items":[{}]}}}`,
		"has no dashboard":        "apiVersion: 1",
		"UTF-8":                   "{\"title\":\"\xe4\"}",
		"JSON list":               "[]",
		"not a Grafana dashboard": "null",
		"schema v2":               `{"kind":"Dashboard","spec":{"elements":{}}}`,
		"Perses":                  `{"kind":"Dashboard","spec":{"panels":{}}}`,
		"ConfigMap":               `{"kind":"ConfigMap"}`,
		"dashboard of Varve":      `{"panels":[{"queries":["up"]}]}`,
		"single panel":            plainPanel,
		"has no panels":           `{"panels":[]}`,
		`type "logs"`:             `{"panels":[{"type":"logs"}]}`,
		"64 levels":               strings.Repeat("[", depthMax+1),
		"250000 JSON values":      "[" + strings.Repeat("1,", valuesMax),
		"8 MiB":                   strings.Repeat(" ", BytesMax+1),
		"1001 panels":             `{"panels":[` + strings.Repeat("{},", itemsMax) + "{}]}",
	} {
		if _, err := Convert([]byte(file), promQL); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestWhatExceedsAViewIsListed(t *testing.T) {
	wide := `{"type":"graph","targets":[` + strings.Repeat(`{"expr":"m"},`, views.QueriesMax) + `{"expr":"m"}]}`
	wantTexts(t, `{"panels":[`+wide+strings.Repeat(","+plainPanel, views.PanelsMax)+"]}", `+ "kept":299,"changed":1,"left_out":1`)
	wordy := `,{"description":"` + strings.Repeat("<", descriptionRunesMax) + `",` + plainPanel[1:]
	wantTexts(t, `{"panels":[`+plainPanel+strings.Repeat(wordy, 100)+"]}", "+ 512 KiB")
}

func TestASenderMayNotImport(t *testing.T) {
	sender := views.Handler{Caller: func(*fasthttp.RequestCtx) views.Caller { return views.Caller{User: "agent"} }}
	_, refusal := NewHandler(sender, promQL.Parse).Import(new(fasthttp.RequestCtx))
	if refusal == nil || refusal.Status != fasthttp.StatusForbidden {
		t.Errorf("got %+v", refusal)
	}
}

func FuzzConvert(f *testing.F) {
	f.Add(export)
	f.Add(schema2File)
	for _, c := range panelCases(f) {
		f.Add(c.file)
	}
	for fields := range variableCases {
		f.Add(variableFile(fields))
	}
	f.Fuzz(func(t *testing.T, file string) {
		if r, err := Convert([]byte(file), promQL); err == nil {
			checkResult(t, r)
		}
	})
}

func TestARepeatLeavesTheMenuOfOtherPanels(t *testing.T) {
	const sum = `"type":"stat","targets":[{"expr":"sum(m{a=~'$a'})"}]}`
	wantTexts(t, `{"templating":{"list":[{"name":"a","query":"label_values(a)","multi":true}]},"panels":[{"repeat":"a",`+sum+",{"+sum+"]}",
		`+ "multiple":true`, `+ "name":"a_repeated","label":"a","kind"`, `+ '${a_repeated}'`, `+ '$a'`, `+ "kept":1,"changed":1`)
}

func TestTheReportNamesARepeatedPanelAsGrafanaDoes(t *testing.T) {
	const sum = `"type":"stat","targets":[{"expr":"sum(m{a=~'$a'})"}]}`
	r := wantTexts(t, `{"templating":{"list":[{"name":"a","query":"label_values(a)","multi":true}]},"panels":[{`+sum+
		`,{"type":"row","title":"Row $a","repeat":"a"},{"title":"Of $a",`+sum+"]}", `+ "title":"Of ${a_repeated}"`)
	if notes := r.Report.Notes; len(notes) != 1 || notes[0].Title != "Of $a" || notes[0].Section != "Row $a" {
		t.Errorf("got the notes %+v", notes)
	}
}

func TestACalendarRangeKeepsItsLength(t *testing.T) {
	for times, want := range map[[2]string]string{
		{"now/d", "now/d"}: "1d", {"now/w", "now"}: "1w", {"now-1M", "now"}: "30d", {"now-1M/M", "now-1M/M"}: "30d",
		{"now-3d/d", "now"}: "3d", {"now/fy", "now"}: "1y", {"now-2d", "now+1h"}: "2d", {"now-9999Q", "now"}: "6h", {"soon", "now-1d"}: "6h",
	} {
		file := fmt.Sprintf(`{"time":{"from":%q,"to":%q},"panels":[%s]}`, times[0], times[1], plainPanel)
		wantTexts(t, file, `+ "from":"now-`+want+`","to":"now"`, "+ instead of "+times[0])
	}
}

func TestAnAutoIntervalIsAShareOfTheRange(t *testing.T) {
	file := variableFile(`"type":"interval","auto":true,"auto_count":200,"auto_min":"1m"`)
	wantTexts(t, strings.Replace(file, `"up"`, `"rate(m[$a])"`, 1), `+ "$__auto_200_60"`, `+ "kept":1`)
}

func TestARepeatOverAnUnusualMenu(t *testing.T) {
	repeated := func(fields string) string {
		return strings.Replace(variableFile(fields), `"up"}]`, `"min(up{a=~'$a'})"}],"repeat":"a"`, 1)
	}
	const allNamesVariable = `"query":"label_values(a)","includeAll":true,"allValue":"$b-.*"`
	wantTexts(t, variableFile(allNamesVariable), `+ "multiple":true,"kind":"label"}`, "+ instead of $b-.*")
	wantTexts(t, repeated(allNamesVariable), "+ one value of the menu")
	wantTexts(t, repeated(`"query":"label_names()","includeAll":true`), `+ "note":"It shows all chosen values of a together`)
}

func TestAnUntitledPanelTakesTheHeadingAboveIt(t *testing.T) {
	wantTexts(t, `{"panels":[{"type":"text","title":"Lag","gridPos":{"y":0,"w":2,"h":1}},
{"type":"stat","gridPos":{"y":1},"targets":[{"expr":"below"}]},{"type":"stat","gridPos":{"x":2,"y":1},"targets":[{"expr":"beside"}]}]}`,
		`+ {"title":"Lag","queries":["below"]`, `+ {"queries":["beside"]`)
}

//go:embed testdata/schema2.yaml
var schema2File string

func TestSchema2(t *testing.T) {
	wantTexts(t, schema2File, `+ "name":"Shop","from":"now-2h","to":"now","refresh":"1m"`, `+ "uid":"shop"`,
		`+ "kind":"label","hidden":true,"preferred":["prod"]`, `+ "values":["0"],"kind":"list","options":["1","0"]`,
		`+ [{"name":"Count","decimals":1}],"section":"Sales","width":8,"min_interval":"1m"`, "- secret",
		`+ "section":"Hosts / EU","collapsed":true`, `+ "width":12`, "+ data source loki", "+ variable env of its own", "+ library panel")
}

func TestABackupOfGdg(t *testing.T) {
	entries, err := dashboardfile.Split([]byte(schema2File))
	if err != nil {
		t.Fatal(err)
	}
	want, _ := json.Marshal(wantTexts(t, schema2File))
	wantTexts(t, `{"resource":`+string(entries[0].Content)+`,"nested_path":"General"}`, "+ "+string(want))
}

func TestNoPanelSlipsIntoTheLineAbove(t *testing.T) {
	var panels []string
	for _, place := range [][3]int{{0, 0, 8}, {8, 0, 4}, {0, 5, 12}, {12, 6, 8}, {0, 11, 6}} {
		panels = append(panels, fmt.Sprintf(`{"gridPos":{"x":%d,"y":%d,"w":%d,"h":5},%s`, place[0], place[1], place[2], plainPanel[1:]))
	}
	var got []int
	for _, p := range wantTexts(t, `{"panels":[`+strings.Join(panels, ",")+"]}").View.Panels {
		got = append(got, p.Width)
	}
	if want := []int{16, 8, 12, 8, 6}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	wantTexts(t, `{"rows":[{"panels":[{"span":3,`+plainPanel[1:]+"]}]}", `+ "width":6`)
}

func TestEachShadeHasTheLevelOfItsHue(t *testing.T) {
	for hue, want := range map[string]string{
		"red": views.Bad, "orange": views.Warning, "yellow": views.Warning, "green": views.Normal, "blue": views.Normal, "purple": views.Normal,
	} {
		for _, shade := range []string{"super-light-", "light-", "", "semi-dark-", "dark-"} {
			if got := levelOf(shade + hue); got != want {
				t.Errorf("%s%s is %s, want %s", shade, hue, got, want)
			}
		}
	}
}
