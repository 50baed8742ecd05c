package otlp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
)

// settled decodes JSON as a door does.
func (d *Decoder) settled(b *series.Batch, body []byte) error {
	if err := d.DecodeJSON(b, body); err != nil {
		return err
	}
	return d.Settle(context.Background())
}

func deltaOf(host int, metric string, at, v int) []byte {
	return fmt.Appendf(nil, `{"resourceMetrics":[{"resource":{"attributes":[{"key":"host.name","value":{"stringValue":"%d"}}]},
		"scopeMetrics":[{"metrics":[{"name":%q,"sum":{"aggregationTemporality":1,"dataPoints":[{"timeUnixNano":%d000000,"asInt":%d}]}}]}]}]}`,
		host, metric, at, v)
}

func mustSettle(t *testing.T, d *Decoder, body []byte) *series.Batch {
	t.Helper()
	b := new(series.Batch)
	if err := d.settled(b, body); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestDeltasOfManySendersInAnyOrder(t *testing.T) {
	for seed := range uint64(10) {
		r, native := rand.New(rand.NewPCG(seed, 1)), seed%2 == 1
		d := NewDecoder(Options{Deltas: NewDeltas(DeltaOptions{Native: native}), NoTargetInfo: true})
		var requests [][]byte
		var want, got float64
		for host := range 20 {
			for round := range 10 {
				v := 1 + r.IntN(2)
				want += float64(v)
				requests = append(requests, slices.Repeat([][]byte{deltaOf(host, "c", 1+round*15_000+r.IntN(3), v)}, 1+r.IntN(3))...)
			}
		}
		stored := map[int64]float64{}
		for _, i := range r.Perm(len(requests)) {
			b := mustSettle(t, d, requests[i])
			if before, taken := stored[b.Timestamps[0]]; !b.Refused.Empty() || taken && before != b.Values[0] {
				t.Fatalf("seed %d: %v after %v; %s", seed, lines(b), before, b.Refused)
			}
			stored[b.Timestamps[0]] = b.Values[0]
		}
		for _, at := range slices.Sorted(maps.Keys(stored)) {
			if native {
				got += stored[at]
				continue
			}
			if stored[at] < got {
				t.Fatalf("seed %d: the counter falls at %d", seed, at)
			}
			got = stored[at]
		}
		if got != want {
			t.Errorf("seed %d: %v of %v", seed, got, want)
		}
	}
}

func TestWhichDeltasAreRefused(t *testing.T) {
	for _, native := range []bool{false, true} {
		now := func() time.Time { return time.Unix(3600, 0) }
		d := NewDecoder(Options{Deltas: NewDeltas(DeltaOptions{Native: native, SeriesMax: 1, AheadMax: time.Minute, Now: now}), NoTargetInfo: true})
		for minute := range 30 {
			mustSettle(t, d, deltaOf(0, "c", 1+minute*60_000, 1))
		}
		for why, body := range map[string][]byte{
			"may be in the sum already":              deltaOf(0, "c", 1, 1),
			"the limit is 1 (otlp.max-delta-series)": deltaOf(0, "other", 1, 1),
			"storage.future-bound":                   deltaOf(0, "c", 9_000_000, 1),
		} {
			b, want := mustSettle(t, d, body), 1
			if native && why != "storage.future-bound" {
				want = 0
			}
			if strings.Count(b.Refused.String(), why) != want || len(b.Rows) != 1-want || d.Rejected(series.Refusals{}) != int64(want) {
				t.Errorf("native %t, %s: %v, %s", native, why, lines(b), b.Refused)
			}
		}
		d.Tenant = 1
		if b := mustSettle(t, d, deltaOf(0, "other", 1, 1)); !b.Refused.Empty() {
			t.Errorf("another tenant: %s", b.Refused)
		}
	}
}

func TestSumsAreReadAgainInANewTerm(t *testing.T) {
	var term uint64
	var failure error
	d := NewDecoder(Options{Deltas: NewDeltas(DeltaOptions{
		Term: func() uint64 { return term },
		Read: func(context.Context, series.TenantID, func(storage.Queryable) error) error { return failure },
	})})
	mustSettle(t, d, deltaOf(0, "c", 10, 1))
	failure = errors.New("a shard is away")
	mustSettle(t, d, deltaOf(0, "c", 20, 1))
	term++
	if err := d.settled(new(series.Batch), deltaOf(0, "c", 30, 1)); !errors.Is(err, ErrSumsUnread) {
		t.Errorf("got %v", err)
	}
}

// The request that stores a base may fail.
func TestARetryGetsItsBaseAgain(t *testing.T) {
	d := NewDecoder(Options{Deltas: NewDeltas(DeltaOptions{Bases: true}), NoTargetInfo: true})
	send := func(start, at int) string {
		point := fmt.Sprintf(`"aggregationTemporality":1,"dataPoints":[{"startTimeUnixNano":%d000000000,"timeUnixNano":%d000000000`, start, at)
		mustSettle(t, d, request(fmt.Sprintf(`{"name":"c","sum":{%[1]s,"asInt":2}]}},
			{"name":"h","exponentialHistogram":{%[1]s,"count":2,"zeroCount":2}]}}`, point)))
		added := d.Added()
		if len(added.Rows) == 0 {
			return "none"
		}
		return fmt.Sprint(added.Timestamps, added.Values, added.Histograms[0].Timestamp, added.Histograms[0].Float.Count)
	}
	for range 2 {
		got := []string{send(10, 20), send(20, 30), send(90, 100)}
		if want := []string{"[10000] [0] 10000 0", "none", "[90000] [4] 90000 4"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
