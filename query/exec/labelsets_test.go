package exec

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

// TestLabelMakerEqualsBuilder also checks that later sets leave earlier ones as they are.
func TestLabelMakerEqualsBuilder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	words := []string{"A", "__name__", "a", "aa", "ab", "b", "é"}
	for _, n := range []int{longString - 1, longString, 300} {
		words = append(words, strings.Repeat("a", n))
	}
	word := func() string { return words[r.IntN(len(words))] }
	var m labelMaker
	var got, want []labels.Labels
	for round := range 3000 {
		b := labels.NewBuilder(labels.EmptyLabels())
		for range r.IntN(7) {
			b.Set(word(), word())
		}
		ls := b.Labels()
		names := make([]string, r.IntN(5))
		for i := range names {
			names[i] = []string{word(), word(), word(), ""}[r.IntN(4)]
		}
		slices.Sort(names)
		name, value := word(), []string{word(), word(), ""}[r.IntN(3)]
		if round%1000 == 0 {
			value = strings.Repeat("x", 70_000)
		}
		got = append(got, m.picked(ls, names, true), m.picked(ls, names, false), m.with(ls, name, value))
		want = append(want, labels.NewBuilder(ls).Keep(names...).Labels(), labels.NewBuilder(ls).Del(names...).Labels(),
			labels.NewBuilder(ls).Set(name, value).Labels())
	}
	for i := range want {
		if !labels.Equal(got[i], want[i]) {
			t.Fatalf("set %d is %q, want %q", i, encoded(got[i]), encoded(want[i]))
		}
	}
}

func TestHashedGrows(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	h, want := newHashed(1), map[uint64]int{}
	for range 5000 {
		hash := r.Uint64N(2000) * 0x9e3779b97f4a7c15
		got := h.find(hash, len(want))
		if _, known := want[hash]; !known {
			want[hash] = len(want)
		}
		if got != want[hash] {
			t.Fatalf("%x has number %d, want %d", hash, got, want[hash])
		}
	}
}
