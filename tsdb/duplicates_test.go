package tsdb

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// sendChecked appends a batch, and returns how much of it is refused as a duplicate.
func sendChecked(t *testing.T, db *DB, check series.Check, b *series.Batch) (refused int) {
	t.Helper()
	sent := len(b.Timestamps) + len(b.Histograms)
	b.Check = check
	outcome, err := db.Append(t.Context(), 0, b)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range outcome.Refused.All() {
		if r.Reason != series.ReasonDuplicate || !strings.Contains(r.Detail, "varve correct") || r.Series == "" {
			t.Fatalf("%+v", r)
		}
		refused += r.Samples + r.Histograms
	}
	if outcome.Samples+outcome.Histograms+refused != sent {
		t.Fatalf("%+v of %d samples", outcome, sent)
	}
	return refused
}

// valuesAt returns a batch of one series and time, with a row for each float or histogram.
func valuesAt(at int64, values ...any) *series.Batch {
	b := new(series.Batch)
	for _, v := range values {
		b.AddSeries(labels.FromStrings("__name__", "m"))
		switch v := v.(type) {
		case float64:
			b.AddSample(at, 0, v)
		case *histogram.Histogram:
			b.AddHistogram(series.Histogram{Timestamp: at, Int: v})
		case *histogram.FloatHistogram:
			b.AddHistogram(series.Histogram{Timestamp: at, Float: v})
		}
	}
	return b
}

func TestWhichValuesAreDuplicates(t *testing.T) {
	stale := math.Float64frombits(value.StaleNaN)
	counted := func(n int64) *histogram.Histogram {
		return &histogram.Histogram{Count: uint64(n), Sum: 1, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{n}}
	}
	cases := []struct {
		name         string
		stored, sent any
		refused      int
	}{
		{"less", 950.0, 9.5, 1},
		{"greater", 9.5, 950.0, 0},
		{"equal", 9.5, 9.5, 0},
		{"the other zero", 0.0, math.Copysign(0, -1), 0},
		{"NaN after a number", 1.0, math.NaN(), 1},
		{"another NaN", math.Float64frombits(0xfff8000000000000), math.NaN(), 0},
		{"a stale marker", 1.0, stale, 0},
		{"after a stale marker", stale, math.NaN(), 0},
		{"a smaller histogram", counted(5), counted(4), 1},
		{"a greater histogram", counted(4), counted(5), 0},
		{"an equal histogram", counted(5), counted(5), 0},
		{"the histogram with integers", counted(5).ToFloat(nil), counted(5), 0},
		{"the histogram with floats", counted(5), counted(5).ToFloat(nil), 0},
		{"a stale histogram", counted(5), &histogram.Histogram{Sum: stale}, 0},
		{"a float after a histogram", counted(5), 9.0, 1},
		{"a histogram after a float", 9.0, counted(5), 0},
	}
	at := testNow.UnixMilli()
	for _, c := range cases {
		for _, place := range []string{"batch", "epoch", "flushed epoch", "flush", "seal"} {
			db := openDB(t, memkv.New(memkv.Options{}), testOptions())
			sent, check := valuesAt(at, c.sent), series.CheckNewest
			if place == "batch" {
				if c.refused == 0 { // The stored value may be the one that loses.
					continue
				}
				sent = valuesAt(at, c.sent, c.stored)
			} else {
				mustAppend(t, db, 0, valuesAt(at, c.stored))
			}
			switch place {
			case "flushed epoch":
				mustFlush(t, db)
			case "flush", "seal":
				mustFlush(t, db)
				mustAppend(t, db, 0, sharedBatch(0, 1, at))
				mustFlush(t, db)
				check = series.CheckStored
			}
			if place == "seal" {
				if _, err := db.Seal(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			first := sendChecked(t, db, check, sent)
			again := sendChecked(t, db, check, valuesAt(at, c.sent))
			unchecked := sendChecked(t, db, series.CheckNone, valuesAt(at, c.sent))
			if first != c.refused || again != c.refused || unchecked != 0 {
				t.Errorf("%s, in the %s: %d refused, then %d, and %d without a check", c.name, place, first, again, unchecked)
			}
		}
	}
}

func TestEachLoserIsRefusedWhereverTheWinnerLies(t *testing.T) {
	type moment struct {
		series int
		time   int64
	}
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 1))
		db := openDB(t, memkv.New(memkv.Options{}), testOptions())
		replicas := []*DB{db}
		if seed%2 == 1 {
			log, leader, _, _ := replicated(t)
			db, replicas = leader, log.replicas
		}
		greatest := map[moment]float64{}
		for step := range 150 {
			b := new(series.Batch)
			var moments []moment
			for range 1 + random.IntN(6) {
				// The labels of a series are a part of those of others.
				number := random.IntN(6)
				b.AddSeries(labels.FromStrings("__name__", "m", "a", strconv.Itoa(number%2), "b", strings.Repeat("x", number/2)))
				for range 1 + random.IntN(3) {
					m := moment{number, testNow.Add(-time.Duration(random.IntN(60)) * time.Hour).UnixMilli()}
					v := float64(random.IntN(step + 1))
					b.AddSample(m.time, 0, v)
					greatest[m] = max(greatest[m], v)
					moments = append(moments, m)
				}
			}
			want := 0
			for i, m := range moments {
				if b.Values[i] < greatest[m] {
					want++
				}
			}
			if got := sendChecked(t, db, series.CheckStored, b); got != want {
				t.Fatalf("seed %d, step %d: %d refused, want %d", seed, step, got, want)
			}
			if random.IntN(8) == 0 {
				mustFlush(t, db)
				if err := replicas[len(replicas)-1].flushFrozen(t.Context()); err != nil { // A follower's backlog stops the log.
					t.Fatal(err)
				}
			}
			if random.IntN(30) == 0 {
				if _, err := db.Seal(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestAValueCanBeCorrectedAfterItsDeletion(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	at := testNow.UnixMilli()
	mustAppend(t, db, 0, valuesAt(at, 950.0))
	sendChecked(t, db, series.CheckStored, valuesAt(at, 9.5))
	all := [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m")}}
	if _, err := db.Delete(t.Context(), Deletion{Selectors: all, Min: at, Max: at}); err != nil {
		t.Fatal(err)
	}
	if refused := sendChecked(t, db, series.CheckStored, valuesAt(at, 1.5)); refused != 0 {
		t.Error("the correction is refused")
	}
}
