package health

import (
	"context"
	"errors"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func attempt(ctx context.Context, name string, err error) {
	_ = RunJob(ctx, name, Brief, func(context.Context) error { return err })
}

func TestAJobFailsUntilItSucceedsOrEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		jobs := Jobs{Excused: func(err error) bool { return errors.Is(err, io.EOF) }}
		want := func(what string, n int) {
			t.Helper()
			if got := jobs.Failing(); len(got) != n {
				t.Fatalf("%s: %v", what, got)
			}
		}
		node, fault := jobs.Context(t.Context()), errors.New("fault")
		term, lose := context.WithCancel(node)
		for _, end := range []func(){func() { attempt(term, "a", nil) }, func() { attempt(term, "a", io.EOF) }, lose} {
			attempt(term, "a", fault)
			time.Sleep(time.Hour)
			want("one failure", 0)
			attempt(term, "a", fault)
			want("two failures", 1)
			end()
			want("the end", 0)
		}
		attempt(node, "a", fault)
		want("the first failure of the next term", 0)

		for _, round := range [][2]int{{100, 0}, {100, roundJobsMax}, {1, 1}, {0, 0}} {
			ctx, end := BeginRound(node, "r", Brief)
			for i := range round[0] {
				FailInRound(ctx, strconv.Itoa(i), fault)
			}
			end()
			want("a round", round[1])
			time.Sleep(time.Minute)
		}

		var last LastError
		defer last.Watch(node, "w")()
		for _, n := range []int{0, 0, 1} {
			step := last.Begin()
			step.Fail(fault)
			step.End()
			time.Sleep(watchEvery + time.Second)
			want("a failed minute", n)
		}
		time.Sleep(watchEvery)
		want("a good minute", 0)
	})
}
