package machine

import "testing"

func TestLimitAndHint(t *testing.T) {
	for _, c := range []struct {
		name                    string
		limit, hint, keys       uint64
		live, offHeap           int64
		wantLimit, wantHeapGoal int64
	}{
		{"defaults", 0, 0, 0, 10, 0, 10000, 8500},
		{"a lower limit", 1000, 0, 0, 10, 0, 1000, 850},
		{"a limit above the machine", 20000, 0, 0, 10, 0, 10000, 8500},
		{"a hint is no limit", 0, 1000, 0, 10, 0, 10000, 850},
		{"the aim rises with the live heap", 0, 1000, 0, 2000, 0, 10000, 2500},
		{"but not above the limit", 2000, 1000, 0, 1600, 0, 2000, 1760},
		{"a hint above the limit", 1000, 5000, 0, 10, 0, 1000, 850},
		{"chunks beside the heap", 1000, 0, 0, 10, 200, 1000, 680},
		{"keys", 4000, 0, 1000, 10, 0, 3000, 2550},
	} {
		r := Resources{Memory: 10000, Source: "machine"}
		r.Configure(c.limit, c.hint)
		r.SetAside(c.keys)
		if limit, goal := r.Pool.Limit(), r.heapLimit(c.live, c.offHeap); limit != c.wantLimit || goal != c.wantHeapGoal {
			t.Errorf("%s: limits %d and %d, want %d and %d", c.name, limit, goal, c.wantLimit, c.wantHeapGoal)
		}
	}
}
