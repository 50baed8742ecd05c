package read

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/tsdb/head"
)

func TestARepeatedExemplarShowsOnce(t *testing.T) {
	var found exemplarSeries
	for _, value := range []float64{math.NaN(), 1, math.NaN(), 1} {
		found.exemplars = append(found.exemplars, head.Exemplar{Timestamp: 5, Value: value})
	}
	if r, err := found.result(new(labels.ScratchBuilder)); err != nil || len(r.Exemplars) != 2 {
		t.Errorf("got %v, %v; want 1 and NaN", r.Exemplars, err)
	}
}
