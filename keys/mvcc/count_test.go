package mvcc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
)

func numbered(n int) []byte { return fmt.Appendf(nil, "%05d", n) }

func putNumbered(t *testing.T, s *Store, keys int) {
	must(t, s.Update(t.Context(), func(w *Write) (err error) {
		for n := 0; n < keys && err == nil; n++ {
			_, err = w.Put(numbered(n), nil, 0)
		}
		return err
	}))
}

func count(t *testing.T, s *Store, span Span, revision int64) (keys int64) {
	must(t, s.Read(t.Context(), func(v *View) (err error) {
		keys, err = v.Count(span, revision, t.Context().Err)
		return err
	}))
	return keys
}

func TestThePagesOfAListingCountEachKeyTwice(t *testing.T) {
	const keys, page = 3000, 100
	rows := countedRows{memkv.New(memkv.Options{}), new(atomic.Int64)}
	s, _ := start(t, rows, Options{})
	putNumbered(t, s, keys)
	for first := 0; first < keys; first += page {
		put(t, s, fmt.Sprint("new", first), "", 0)
		if got, want := count(t, s, Span{Start: numbered(first)}, 0), keys-first+first/page+1; got != int64(want) {
			t.Fatalf("%d keys from %d, want %d", got, first, want)
		}
	}
	if steps := rows.steps.Load(); steps > 3*keys {
		t.Errorf("the counts have read %d rows", steps)
	}
}

func TestCountsEqualWalks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 2 * tallyKeysMin
		s, _ := start(t, memkv.New(memkv.Options{}), Options{})
		random, compacted, refused := rand.New(rand.NewPCG(seeds.Of(t), 0)), int64(2), errors.New("refused")
		putNumbered(t, s, keys)
		for step := range seeds.Count(t, "VARVE_STEPS", 150, 1500) {
			span := Span{numbered(random.IntN(100)), [][]byte{nil, numbered(keys - 50)}[random.IntN(2)]}
			outcome := []error{nil, nil, refused}[random.IntN(3)]
			err := s.Update(t.Context(), func(w *Write) error {
				_, deleteErr := w.Delete(Only(numbered(random.IntN(keys))))
				_, putErr := w.Put(numbered(random.IntN(2*keys)), nil, 0)
				_, countErr := w.Count(span, 0, t.Context().Err)
				must(t, errors.Join(deleteErr, putErr, countErr))
				return outcome
			})
			if !errors.Is(err, outcome) {
				t.Fatal(err)
			}
			newest := put(t, s, string(numbered(random.IntN(keys))), "", 0)
			if step%20 == 19 {
				compacted = newest
				_, err := s.Compact(t.Context(), compacted)
				must(t, err)
				time.Sleep(3 * sweepInterval)
			}
			at := max(newest-random.Int64N(4), compacted)
			entries, _, err := list(t.Context(), s, span, at)
			if must(t, err); count(t, s, span, at) != int64(len(entries)) {
				t.Fatalf("%q at %d of %d: counted %d, walked %d", span, at, newest, count(t, s, span, at), len(entries))
			}
		}
	})
}
