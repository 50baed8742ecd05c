package sleep

import (
	"context"
	"slices"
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

func TestWaitsOnChannelsEndWithTheContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := make(chan struct{}, 1)
		Wake(c)
		Wake(c)
		got := []bool{On(ctx, c), Ended(c), OnFor(ctx, c, time.Second), Lock(ctx, c), Mutex(c).TryLock(), Lock(ctx, c)}
		Mutex(c).Unlock()
		got = append(got, On(ctx, c), OnFor(ctx, c, time.Second), Ended(ctx.Done()))
		if want := []bool{true, false, true, true, false, false, false, false, true}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
