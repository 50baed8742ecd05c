package catchup

import (
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestLookupsCoverASliceOnceInSmallParts(t *testing.T) {
	slice := span{0, 1000 * sliceMin}
	busy := span{10 * sliceMin, 90 * sliceMin}
	all := lookups(map[string]*volume{"a": {lookupSamples, busy}, "b": {7 * lookupSamples, busy}, "c": {1, busy}}, slice)
	if len(all) != 1+8+1 {
		t.Errorf("got %v", all)
	}
	for _, metric := range []string{"a", "b", "c", "unsent"} {
		next := slice.Min
		for _, l := range all {
			if slices.Contains(l.metrics, metric) != (l.match == labels.MatchRegexp) {
				continue
			}
			if l.times.Min != next {
				t.Errorf("%s goes on at %d, want %d", metric, l.times.Min, next)
			}
			next = l.times.Max + 1
		}
		if next != slice.Max+1 {
			t.Errorf("%s ends at %d", metric, next)
		}
	}
}
