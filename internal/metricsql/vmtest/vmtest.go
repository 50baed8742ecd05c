// Package vmtest runs a real VictoriaMetrics, with whose answers tests compare Varve's.
package vmtest

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// Points are values by labels and time. They have no metric names and no NaN.
type Points map[string]float64

// PointsOf returns the floats of a vector or a matrix.
func PointsOf(value parser.Value) Points {
	matrix, _ := value.(promql.Matrix)
	vector, _ := value.(promql.Vector)
	for _, s := range vector {
		matrix = append(matrix, promql.Series{Metric: s.Metric, Floats: []promql.FPoint{{T: s.T, F: s.F}}})
	}
	all := Points{}
	for _, s := range matrix {
		name := s.Metric.DropReserved(func(label string) bool { return label == model.MetricNameLabel }).String()
		for _, p := range s.Floats {
			if !math.IsNaN(p.F) {
				all[name+" "+strconv.FormatInt(p.T, 10)] = p.F
			}
		}
	}
	return all
}

// Digest is the number of points, and a sum that also depends on their labels and times.
func (p Points) Digest() [2]float64 {
	sum := 0.0
	for key, v := range p {
		sum += math.Abs(v+1) * float64(1+model.LabelsToSignature(map[string]string{"": key})%9)
	}
	return [2]float64{float64(len(p)), sum}
}

// Server is the address of a VictoriaMetrics.
type Server string

// Start runs the program that VARVE_VICTORIA_METRICS names until the test ends. Without one, it skips the test.
func Start(t testing.TB) Server {
	program := os.Getenv("VARVE_VICTORIA_METRICS")
	if program == "" {
		t.Skip("VARVE_VICTORIA_METRICS names no program; bench/peers builds one")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, l.Close())
	cmd := exec.CommandContext(t.Context(), program, "-httpListenAddr="+l.Addr().String(), "-storageDataPath="+t.TempDir(),
		"-retentionPeriod=100y", "-search.disableCache", "-memory.allowedBytes=256MB")
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The context has killed it.
	v := Server("http://" + l.Addr().String())
	await(t, func() bool { return v.post("/api/v1/labels", nil) == nil })
	return v
}

// Import stores samples in Prometheus's text format, and waits until queries see them.
func (v Server) Import(t testing.TB, text io.Reader) {
	must(t, v.post("/api/v1/import/prometheus", text))
	at := time.Now().Add(-time.Hour).Truncate(time.Second)
	marker := fmt.Sprintf("imported_%d", time.Now().UnixNano())
	must(t, v.post("/api/v1/import/prometheus", strings.NewReader(fmt.Sprintln(marker, 1, at.UnixMilli()))))
	await(t, func() bool {
		return v.post("/internal/force_flush", nil) == nil && len(v.Ask(t, marker, at, at, 0)) > 0
	})
}

// Ask evaluates a query. A step of 0 asks for an instant.
func (v Server) Ask(t testing.TB, query string, start, end time.Time, step time.Duration) Points {
	path, form := "query", url.Values{"query": {query}, "time": {fmt.Sprint(start.Unix())}}
	if step > 0 {
		path = fmt.Sprintf("query_range?start=%d&end=%d&step=%v", start.Unix(), end.Unix(), step.Seconds())
	}
	reply, err := http.PostForm(string(v)+"/api/v1/"+path, form)
	must(t, err)
	defer reply.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct {
				Metric labels.Labels
				Value  *model.SamplePair
				Values []*model.SamplePair
			}
		}
	}
	must(t, json.NewDecoder(reply.Body).Decode(&answer))
	if answer.Error != "" {
		t.Errorf("%s: %s", query, answer.Error)
	}
	matrix := make(promql.Matrix, len(answer.Data.Result))
	for i, s := range answer.Data.Result {
		matrix[i].Metric = s.Metric
		for _, p := range append(s.Values, s.Value) {
			if p != nil {
				matrix[i].Floats = append(matrix[i].Floats, promql.FPoint{T: int64(p.Timestamp), F: float64(p.Value)})
			}
		}
	}
	return PointsOf(matrix)
}

func (v Server) post(path string, body io.Reader) error {
	reply, err := http.Post(string(v)+path, "text/plain", body)
	if err != nil {
		return err
	}
	return reply.Body.Close()
}

func await(t testing.TB, done func() bool) {
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("VictoriaMetrics is not ready")
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
