package writers

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

const epoch = 1_700_000_000_000

func TestTurns(t *testing.T) {
	const two = "a60 b61 a70 b71 a80 b81 a90"
	older := func(process byte, second int64) float64 { return float64(1000*int64('z'-process) + second) }
	younger := func(process byte, second int64) float64 { return float64(1000*int64(process) + second) }
	target := func(_ byte, second int64) float64 { return float64(second) }
	restarted := func(_ byte, second int64) float64 { return float64(second % 3650) }
	// A sample is a process and a second. The processes have started 10 s apart, in the order of the alphabet.
	for name, c := range map[string]struct {
		samples string
		value   func(process byte, second int64) float64
		several bool
	}{
		"the older one has counted more":   {two, older, true},
		"the younger one has counted more": {two, younger, true},
		"short range, much time":           {"a3600 b3630 a3660", older, true},
		"the younger one sends more often": {"a60 b67 b97 a120 b127 b157 a180 b187 b217 a240 b247 b277 a300", older, true},
		"restarts":                         {"a60 a70 b80 c90 d100 e110", older, false},
		"rolling updates":                  {"a60 b61 a70 b71 a72 b81 c82 b91 c92 b93 d100 c102 d110", older, false},
		"slow rolling update":              {"a100 b910 a1000 b1810", older, false},
		"corrected start":                  {"b3600 b3610 a3620 a3630 a3640 a3650", younger, false},
		"deltas":                           {"h100 a101 g102 b103 f104 c105 e106 d107", older, false},
		"two collectors on one target":     {"a3600 b3615 a3630 b3645 a3660 b3675 a3690 b3705 a3720", target, false},
		"a standby takes one scrape":       {"a3600 a3630 b3645 a3660 a3690", target, false},
		"the older one sees a reset first": {"a3600 b3615 a3630 b3645 a3660 b3675 a3690", restarted, false},
		"the younger one sees it first":    {"b3600 a3615 b3630 a3645 b3660 a3675 b3690 a3705", restarted, false},
	} {
		var turns Turns
		several := false
		for sample := range strings.FieldsSeq(c.samples) {
			second, err := strconv.ParseInt(sample[1:], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			several = turns.Add(epoch+int64(sample[0]-'a')*10_000, epoch+second*1000, c.value(sample[0], second)) || several
		}
		if several != c.several {
			t.Errorf("%s: got %v", name, several)
		}
	}
}

func TestAnyNumberOfWriters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := 2; n < 200; n++ {
		order, levels := random.Perm(n), random.Perm(n)
		for _, apart := range []int{0, 10_000} { // With equal levels they read one counter.
			var turns Turns
			several := false
			for k := range 5 * n {
				several = turns.Add(epoch+int64(order[k%n]), epoch+1000+int64(k), float64(levels[k%n]*apart+k)) || several
			}
			if several != (apart > 0) {
				t.Errorf("%d writers whose values are %d apart: got %v", n, apart, several)
			}
		}
	}
}

func TestWritersWithDifferentIntervals(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		n := 2 + random.IntN(5)
		levels, phases, intervals := random.Perm(n), random.Perm(15), make([]int, n)
		for i := range intervals {
			intervals[i] = 15 << random.IntN(3)
		}
		for _, apart := range []int{0, 10_000} { // With equal levels they read one counter.
			var turns Turns
			several := false
			for second := 60; second < 3600; second++ {
				for i, interval := range intervals {
					if second%interval == phases[i] {
						several = turns.Add(epoch+int64(i), epoch+1000*int64(second), float64(levels[i]*apart+second)) || several
					}
				}
			}
			if several != (apart > 0) {
				t.Errorf("intervals of %v s, and the levels %v times %d: got %v", intervals, levels, apart, several)
			}
		}
	}
}
