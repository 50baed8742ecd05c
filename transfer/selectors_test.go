package transfer

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestDeletionsOfManyPodsFitTheServersLimit(t *testing.T) {
	within := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "a")}
	var old []labels.Labels
	for i := range 2500 {
		old = append(old, labels.FromStrings("job", "a", "pod", fmt.Sprint(i)))
	}
	for name, want := range map[string][]int{"pod_name": {1}, "pod": {1000, 1000, 500}} {
		spared := []labels.Labels{labels.FromStrings("job", "a", name, "new")}
		var got []int
		for _, form := range deletionForms(exactSelectors(within, old, spared, []string{"pod", "pod_name"}), reach{0, 1}) {
			got = append(got, len(form["match[]"]))
		}
		if !slices.Equal(got, want) {
			t.Errorf("new series with %s: the requests have %v selectors, want %v", name, got, want)
		}
	}
}
