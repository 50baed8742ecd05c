package seeds

import "testing"

// verdict notes a failure and lets the test go on.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Fatalf(string, ...any) { v.failed = true }

func TestCount(t *testing.T) {
	for _, c := range []struct {
		long, own string
		want      int
	}{{"", "", 6}, {"0", "", 6}, {"1", "", 300}, {"", "7", 7}, {"1", "7", 7}, {"1", "0", 0}} {
		t.Setenv("VARVE_LONG", c.long)
		t.Setenv("VARVE_OWN", c.own)
		if got := Count(t, "VARVE_OWN", 6, 300); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
	for _, mistyped := range []string{"1e3", "-1", "many"} {
		t.Setenv("VARVE_OWN", mistyped)
		v := &verdict{TB: t}
		if Count(v, "VARVE_OWN", 6, 300); !v.failed {
			t.Errorf("%q passes as a count", mistyped)
		}
	}
}
