package invariant

import "testing"

func TestBrokenInvariantPanics(t *testing.T) {
	defer func() {
		if got, want := recover(), "broken invariant: terms never fall: [3 2]"; got != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}()
	Check(false, "terms never fall", 3, 2)
}

func TestCheckAllocatesNothing(t *testing.T) {
	term := uint64(1000)
	if n := testing.AllocsPerRun(10, func() { term++; Check(term > 0, "terms are positive", term, term) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
