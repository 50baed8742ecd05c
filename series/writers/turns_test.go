package writers

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

const epoch = 1_700_000_000_000

func TestTurns(t *testing.T) {
	// A sample is a process and a second. The processes have started 10 s apart, in the order of the alphabet.
	for name, c := range map[string]struct {
		samples string
		several bool
	}{
		"two":                    {"a60 b61 a70 b71 a80 b81 a90", true},
		"equal times":            {"a60 b60 a70 b70 a80 b80 a90", true},
		"the younger one lags":   {"a90 b61 a100 b71 a110 b81", true},
		"the older one lags":     {"b81 a60 b91 a70 b101 a80 b111 a90 b121 a100 b131 a110", true},
		"short range, much time": {"a3600 b3630 a3660", true},
		"restarts":               {"a60 a70 b80 c90 d100 e110", false},
		"rolling updates":        {"a60 b61 a70 b71 a72 b81 c82 b91 c92 b93 d100 c102 d110", false},
		"slow rolling update":    {"a100 b910 a1000 b1810", false},
		"retries":                {"a60 b61 a70 b61 a70 b61 a70 b71 a70 b71 a70", false},
		"replayed queue":         {"b100 a60 b110 a70 b120 a80 b130 a90", false},
		"all sent twice":         {"a60 a70 a80 b90 b100 b110 a60 a70 a80 b90 b100 b110", false},
		"corrected start":        {"b3600 b3610 a3620 a3630 a3640 a3650", false},
		"deltas":                 {"h100 a101 g102 b103 f104 c105 e106 d107", false},
	} {
		var turns Turns
		several := false
		for sample := range strings.FieldsSeq(c.samples) {
			second, err := strconv.ParseInt(sample[1:], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			several = turns.Add(epoch+int64(sample[0]-'a')*10_000, epoch+second*1000, false) || several
		}
		if several != c.several {
			t.Errorf("%s: got %v", name, several)
		}
	}
}

func TestAnyNumberOfWriters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := 2; n < 200; n++ {
		order := random.Perm(n)
		for _, distinct := range []bool{true, false} { // Without it, such close starts are one process's jitter.
			var turns Turns
			several := false
			for k := range 5 * n {
				several = turns.Add(epoch+int64(order[k%n]), epoch+1000+int64(k), distinct) || several
			}
			if several != distinct {
				t.Errorf("%d writers, distinct %v: got %v", n, distinct, several)
			}
		}
	}
}
