// Command generate makes up the metrics of a Kubernetes cluster with 5,000 pods. Developers use it to measure Varve's
// dashboards and alerts at that size without a real cluster.
//
// It prints the past samples of the metrics that match a regular expression, for varve import jsonl:
//
//	generate history 1h 'kube_.*' > history.jsonl
//
// Or it serves a /metrics page for each target. Scrape them with honor_labels, and with http_sd_configs that point at
// /targets:
//
//	generate serve 127.0.0.1:9400
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"time"

	"github.com/varve-db/varve/internal/kubetest"
)

const (
	pods           = 5000
	scrapeInterval = 30 * time.Second
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	targets, err := kubetest.Cluster(pods)
	switch {
	case err != nil:
		return err
	case len(args) == 3 && args[0] == "history":
		return writeHistory(targets, args[1], args[2])
	case len(args) == 2 && args[0] == "serve":
		return serve(targets, args[1])
	}
	return errors.New("usage: generate history DURATION METRICS_REGEXP, or generate serve ADDRESS")
}

// writeHistory prints one JSON line for each series whose metric name matches pattern. The line has a sample for each
// scrapeInterval of the last duration.
func writeHistory(targets []kubetest.Target, duration, pattern string) error {
	length, errLength := time.ParseDuration(duration)
	metrics, errPattern := regexp.Compile("^(?:" + pattern + ")$")
	if err := errors.Join(errLength, errPattern); err != nil {
		return err
	}
	var times []int64
	for at := time.Now().Add(-length); at.Before(time.Now()); at = at.Add(scrapeInterval) {
		times = append(times, at.UnixMilli())
	}
	out, values := bufio.NewWriter(os.Stdout), make([]float64, len(times))
	for _, t := range targets {
		for _, l := range t.Lines {
			if !metrics.MatchString(l.Labels.Get("__name__")) {
				continue
			}
			for i, at := range times {
				values[i] = l.Value(time.UnixMilli(at))
			}
			line := map[string]any{"metric": t.Series(l), "values": values, "timestamps": times}
			if err := json.NewEncoder(out).Encode(line); err != nil {
				return err
			}
		}
	}
	return out.Flush()
}

// serve serves the metrics of target i at /pages/i, and the list of targets at /targets in the format of HTTP service
// discovery.
func serve(targets []kubetest.Target, address string) error {
	var groups []map[string]any
	for i, t := range targets {
		own := t.Labels.Map()
		own["__metrics_path__"] = fmt.Sprint("/pages/", i)
		groups = append(groups, map[string]any{"targets": []string{address}, "labels": own})
		// Each series is formatted once as name{labels}, so that a scrape only computes the values.
		names := make([]string, len(t.Lines))
		for j, l := range t.Lines {
			names[j] = l.Labels.Get("__name__") + l.Labels.MatchLabels(false, "__name__").StringNoSpace()
		}
		http.HandleFunc(own["__metrics_path__"], func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			now := time.Now()
			for j, l := range t.Lines {
				fmt.Fprintln(w, names[j], l.Value(now))
			}
		})
	}
	list, err := json.Marshal(groups)
	if err != nil {
		return err
	}
	http.HandleFunc("/targets", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "%s", list)
	})
	return http.ListenAndServe(address, nil)
}
