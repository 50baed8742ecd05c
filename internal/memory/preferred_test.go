package memory

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/varve-db/varve/internal/bubble"
)

func TestPreferredWorkHasABoundedReserve(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(80*mib, Options{})
		queries, rules := b.Use("queries"), b.Use("rules").Prefer()
		for i, step := range []struct {
			use   *Use
			bytes int64
			want  error
		}{{queries, 80 * mib, nil}, {queries, 5 * mib, ErrBusy}, {rules, 5 * mib, nil}, {rules, 5 * mib, nil}, {rules, 5 * mib, ErrBusy}} {
			if err := step.use.Open(nil).Take(step.bytes); !errors.Is(err, step.want) {
				t.Errorf("step %d: got %v, want %v", i, err, step.want)
			}
		}
	})
}

func TestPreferredWorkWaitsAtTheHeadOfTheQueue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(80*mib, Options{})
		holder := b.Use("queries").Open(nil)
		holder.Add(80 * mib)
		query, rule := make(chan error), make(chan error)
		go func() { query <- b.Use("queries").Open(nil).Take(60 * mib) }()
		synctest.Wait()
		go func() { rule <- b.Use("rules").Prefer().Open(nil).Take(60 * mib) }()
		synctest.Wait()
		holder.Close()
		if ruleErr, queryErr := <-rule, <-query; ruleErr != nil || !errors.Is(queryErr, ErrBusy) {
			t.Errorf("rule: %v, query: %v", ruleErr, queryErr)
		}
	})
}

func TestTryNeitherWaitsNorKeepsARefusedCharge(t *testing.T) {
	const limit = 16 << 20
	b := New(limit, Options{})
	a := b.Use("locked").Lasting()
	if _, tooLarge := errors.AsType[*TooLargeError](a.Try(2 * limit)); !tooLarge || a.Try(limit) != nil {
		t.Fatal("the limit is not what Try may take")
	}
	if !errors.Is(a.Try(1<<20), ErrBusy) || a.Overdraw(limit/2) != nil || !errors.Is(a.Overdraw(1<<20), ErrBusy) {
		t.Fatal("a full budget allows other than an overdraft of half")
	}
	if a.Give(limit + limit/2); b.Held()[0].Bytes != 0 {
		t.Errorf("%+v is left", b.Held())
	}
}
