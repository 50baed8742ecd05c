package sleep

import (
	"context"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func TestForEndsWithTheDurationOrTheContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, c := range []struct {
			asked, slept time.Duration
			active       bool
		}{{time.Second, time.Second, true}, {time.Hour, 59 * time.Second, false}, {0, 0, false}} {
			began := time.Now()
			if active := For(ctx, c.asked); active != c.active || time.Since(began) != c.slept {
				t.Errorf("For(%v) = %v after %v, want %v after %v", c.asked, active, time.Since(began), c.active, c.slept)
			}
		}
	})
}
