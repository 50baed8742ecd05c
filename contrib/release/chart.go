package main

import (
	"io"
	"os"
	"regexp"
	"strings"
)

const chartFolder = repository + "/contrib/helm/varve"

var chartVersions = regexp.MustCompile(`(?m)^(version|appVersion): .*$`)

// writeChart writes the Helm chart as helm package does, with the release's version.
func (r *release) writeChart(w io.Writer) error {
	chart := tree{}
	if err := chart.addFolder("", chartFolder); err != nil {
		return err
	}
	chart["Chart.yaml"] = plainFile(chartVersions.ReplaceAll(chart["Chart.yaml"].content, []byte(`$1: "`+r.version+`"`)))
	return chart.writeTarGzip(w, "varve/", r.date)
}

// writePrometheusRule writes Varve's alerts as an object of the Prometheus Operator.
func writePrometheusRule(w io.Writer) error {
	alerts, err := os.ReadFile(repository + "/docs/alerts.yml")
	if err != nil {
		return err
	}
	var object strings.Builder
	object.WriteString("apiVersion: monitoring.coreos.com/v1\nkind: PrometheusRule\nmetadata:\n  name: varve\nspec:\n")
	for line := range strings.Lines(string(alerts)) {
		object.WriteString("  " + line)
	}
	_, err = io.WriteString(w, object.String())
	return err
}
