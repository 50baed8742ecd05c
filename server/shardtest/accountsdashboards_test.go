package shardtest

import (
	"fmt"
	"net/http"
)

const grafanaRoute = "/api/v1/import/grafana"

// dashboardStep ends each story of the world. Its dashboard is imported before the first step, and so meets each fault and restore.
var dashboardStep = storyMove{"import a dashboard again", 1, inWorld((*livedIn).importDashboardAgain)}

func grafanaFile(calculation string) string {
	return fmt.Sprintf(`{"uid":"sales","title":"Sales","panels":[
{"type":"stat","options":{"reduceOptions":{"calcs":[%q]}},"targets":[{"expr":"world:sales"}]}]}`, calculation)
}

func (w *livedIn) importDashboard() {
	w.demand(w.node(), http.MethodPost, grafanaRoute, grafanaFile("mean"))
}

func (w *livedIn) importDashboardAgain() {
	wantEverywhere := func(calculation string) {
		for _, i := range w.witnesses() {
			w.contains("the dashboard", w.get(i, "/api/v1/views/Sales"), fmt.Sprintf(`"reduce":%q`, calculation))
		}
	}
	w.used = nil
	w.post(w.node(), grafanaRoute+"?dry_run=true", grafanaFile("min"))
	wantEverywhere("mean")
	w.varve(0, "import", "grafana", w.file("sales.json", grafanaFile("max")))
	wantEverywhere("max")
}
