package grafana

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

var rewrite = flag.Bool("rewrite", false, "generate the dashboards from their source")

// schemaVersion is that of the package @grafana/schema 13.2.
const schemaVersion = 42

// dashboard is a file in source.
type dashboard struct {
	UID, Title, About, Tag string
	// Instances is a metric that every instance has for as long as it runs.
	Instances string
	Stats     []panel
	Rows      []struct {
		Title  string
		Panels []panel
	}
}

type panel struct {
	Title, About, Unit string
	Alarm              bool // a stat that turns red above zero
	// Queries are pairs of a legend and an expression. In an expression $i selects the chosen
	// instances and $r is Grafana's rate interval. The suffix " or idle" draws a zero while the
	// instances run and the expression has no number: for counters that appear with their first
	// event, and ratios of no events. A node that is down still shows a gap.
	Queries [][2]string
}

type object = map[string]any

var (
	dataSource   = object{"type": "prometheus", "uid": "${datasource}"}
	shorthands   = strings.NewReplacer("$i", `instance=~"$instance"`, "$r", "$__rate_interval")
	legendLabels = regexp.MustCompile(`{{(\w+)}}`)
)

func TestDashboardsMatchTheirSource(t *testing.T) {
	paths, err := filepath.Glob("source/*.yml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("sources %q: %v", paths, err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var d dashboard
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		if err := decoder.Decode(&d); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		var want bytes.Buffer
		encoder := json.NewEncoder(&want)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		if err := encoder.Encode(d.model()); err != nil {
			t.Fatal(err)
		}
		target := filepath.Join("dashboards", strings.TrimSuffix(filepath.Base(path), ".yml")+".json")
		if *rewrite {
			if err := os.WriteFile(target, want.Bytes(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(target); err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%s differs from %s (%v): go test ./web/grafana -rewrite", target, path, err)
		}
	}
}

// model returns the dashboard as Grafana imports it.
func (d dashboard) model() object {
	instances := "label_values(" + d.Instances + ", instance)"
	return object{
		"uid": d.UID, "title": d.Title, "description": d.About, "tags": []string{d.Tag}, "schemaVersion": schemaVersion, "version": 1,
		"editable": true, "refresh": "30s", "time": object{"from": "now-1h", "to": "now"}, "timezone": "browser", "graphTooltip": 1,
		"links": []object{{
			"type": "dashboards", "title": "Varve", "tags": []string{"varve"}, "keepTime": true,
			"asDropdown": false, "includeVars": false, "targetBlank": false, "icon": "dashboard", "tooltip": "",
		}},
		"templating": object{"list": []object{
			{"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Data source", "current": object{"text": "Varve", "value": "varve"}},
			// Without an allValue, All means the listed instances and not those of other programs.
			{
				"name": "instance", "type": "query", "label": "Instance", "datasource": dataSource, "query": object{"query": instances, "refId": "instances"},
				"refresh": 2, "includeAll": true, "multi": true, "sort": 1, "current": object{"text": []string{"All"}, "value": []string{"$__all"}},
			},
		}},
		"panels": d.panels(),
	}
}

// panels lays out the stats in one line, and each row's graphs in lines of up to three.
func (d dashboard) panels() (all []object) {
	const gridWidth, graphsPerLine = 24, 3
	y := 0
	addLine := func(height int, line ...object) {
		for i, p := range line {
			left, right := gridWidth*i/len(line), gridWidth*(i+1)/len(line)
			p["id"], p["gridPos"] = len(all)+1, object{"x": left, "y": y, "w": right - left, "h": height}
			all = append(all, p)
		}
		y += height
	}
	var line []object
	for _, p := range d.Stats {
		line = append(line, d.stat(p))
	}
	addLine(4, line...)
	for _, row := range d.Rows {
		addLine(1, object{"type": "row", "title": row.Title, "collapsed": false, "panels": []object{}})
		line = nil
		for i, p := range row.Panels {
			if line = append(line, d.graph(p)); len(line) == graphsPerLine || i == len(row.Panels)-1 {
				addLine(8, line...)
				line = nil
			}
		}
	}
	return all
}

func (d dashboard) stat(p panel) object {
	steps := []object{{"color": "text", "value": nil}}
	if p.Alarm {
		steps = []object{{"color": "green", "value": nil}, {"color": "red", "value": 0.001}}
	}
	return d.panel(p, "stat", object{"color": object{"mode": "thresholds"}, "thresholds": object{"mode": "absolute", "steps": steps}},
		object{"reduceOptions": object{"calcs": []string{"lastNotNull"}}, "colorMode": "value", "graphMode": "area"})
}

func (d dashboard) graph(p panel) object {
	return d.panel(p, "timeseries", object{"min": 0, "color": object{"mode": "palette-classic"}, "custom": object{"lineWidth": 1, "fillOpacity": 10, "showPoints": "never"}},
		object{"legend": object{"showLegend": true, "displayMode": "list", "placement": "bottom", "calcs": []string{}}, "tooltip": object{"mode": "multi", "sort": "desc"}})
}

func (d dashboard) panel(p panel, kind string, defaults, options object) object {
	var targets []object
	for i, q := range p.Queries {
		targets = append(targets, object{"refId": string(rune('A' + i)), "datasource": dataSource, "legendFormat": q[0], "expr": d.expression(q[0], q[1])})
	}
	defaults["unit"] = cmp.Or(p.Unit, "short")
	return object{
		"type": kind, "title": p.Title, "description": p.About, "datasource": dataSource, "targets": targets,
		"fieldConfig": object{"defaults": defaults, "overrides": []object{}}, "options": options,
	}
}

func (d dashboard) expression(legend, text string) string {
	if expr, idle := strings.CutSuffix(text, " or idle"); idle {
		zero := "0 * count(" + d.Instances + "{$i})"
		for _, label := range legendLabels.FindAllStringSubmatch(legend, -1) {
			zero = fmt.Sprintf(`label_replace(%s, %q, "none", "", "")`, zero, label[1])
		}
		text = fmt.Sprintf("(%s) >= 0 or on () %s", expr, zero)
	}
	return shorthands.Replace(text)
}
