package memory

import (
	"errors"
	"testing"
	"time"
)

func TestServingWorkTakesNoTurn(t *testing.T) {
	const limit = 64 << 20 // one turn
	b := New(limit, Options{WaitMax: time.Millisecond})
	queries, parts := b.Use("queries"), b.Use("parts").Serving()
	first, second, query := parts.Open(nil), parts.Open(nil), queries.Open(nil)
	for i, a := range []*Account{first, query, second, query} {
		if err := a.Take(limit / 5); err != nil {
			t.Fatalf("charge %d: %v", i, err)
		}
	}
	if err := second.Take(limit / 2); !errors.Is(err, ErrBusy) {
		t.Errorf("beyond the limit: got %v", err)
	}
	for _, a := range []*Account{first, second, query} {
		a.Close()
	}
	if b.granted != 0 || b.heldLarge != 0 || len(b.holders) != 0 || b.stuck != 0 {
		t.Errorf("left are %d and %d bytes, %d holders, %d that wait", b.granted, b.heldLarge, len(b.holders), b.stuck)
	}
}
