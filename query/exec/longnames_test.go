package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

func TestLabelsArePickedFromALongListOfNames(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprint("l", i), fmt.Sprint("l", i))
	}
	slices.Sort(names)
	ls := labels.FromStrings("a", "1", "l0", "2", "l5", "3", "l50x", "4", "l999", "5", "z", "6")
	var maker labelMaker
	for keep, want := range map[bool]string{true: `{l0="2", l5="3", l999="5"}`, false: `{a="1", l50x="4", z="6"}`} {
		if got := maker.picked(ls, names, keep).String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
