package main

import (
	"io"
	"regexp"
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
