package ha

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// takeOver has a fall silent after second 15, and b write until it is elected.
func (n *node) takeOver() {
	n.t.Helper()
	n.send("a", 0, 204)
	n.send("b", 4, 202)
	n.send("a", 15, 204)
	n.send("b", 19, 202)
	n.send("b", 34, 202)
	n.send("b", 49, 204)
}

func TestTheBufferFillsASwitchInOrder(t *testing.T) {
	n := newNode(t, nil)
	var order []int64
	n.storing = func(b *series.Batch) error {
		order = append(order, (b.Timestamps[0]-start.UnixMilli())/1000)
		return nil
	}
	n.takeOver()
	n.send("a", 50, 202)
	n.has("a0 a15 b34 b49")
	n.contains(order, "[0 15 34 49]")
	pairs, _ := n.Pairs(t.Context(), n.tenant)
	n.contains(pairs, `Labels:{prometheus="p"} Elected:b Since:2026-03-01 12:00:49`, "Previous:a Switches:1", "Name:a LastWrite:2026-03-01 12:00:50")
}

func TestTheSeamIsEachSeriesOwn(t *testing.T) {
	n := newNode(t, nil)
	n.version = 2
	batch := func(replica string, seconds map[string]int) *series.Batch {
		b := new(series.Batch)
		for _, name := range slices.Sorted(maps.Keys(seconds)) {
			at := start.UnixMilli() + int64(seconds[name])*1000
			b.AddSeries(labels.FromStrings(series.MetricName, name, "cluster", "c", "replica", replica))
			if name != "histogram" {
				b.AddSample(at, at-1, 1)
				continue
			}
			b.AddHistogram(series.Histogram{Timestamp: at, Int: &histogram.Histogram{Sum: 1}})
			b.BeginLabelsFrom(labels.FromStrings("trace", replica))
			b.AddExemplar(at, 1, series.LabelRules{})
		}
		return b
	}
	n.at(20)
	n.expect(batch("a", map[string]int{"early": 1, "late": 20, "histogram": 10}), 204)
	r := n.expect(batch("b", map[string]int{"early": 6, "late": 24, "new": 2, "histogram": 14}), 202)
	n.contains(r.Header.String(), "Samples-Written: 3", "Histograms-Written: 1", "Exemplars-Written: 1")
	n.must(n.db.Flush(t.Context()))
	n.at(50)
	n.expect(batch("b", map[string]int{"late": 25, "histogram": 15}), 204)
	n.contains(n.stored(), `"early", cluster="c"}:[{at:1000 value:1} {at:6000 value:1}]`, `"new", cluster="c"}:[{at:2000 value:1}]`,
		`"late", cluster="c"}:[{at:20000 value:1} {at:25000 value:1}]`, `"histogram", cluster="c"}:[{at:10000 value:1} {at:15000 value:1}]`)
	q, err := n.db.ExemplarQueryable(series.DefaultTenant).ExemplarQuerier(t.Context())
	n.must(err)
	found, err := q.Select(0, math.MaxInt64, []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "cluster", "c")})
	if err != nil || len(found) != 1 || len(found[0].Exemplars) != 3 {
		t.Errorf("exemplars: %v, %v", found, err)
	}
}

func TestABacklogEndsAtTheSeam(t *testing.T) {
	n := newNode(t, nil)
	n.at(1000)
	n.expect(one("a", 0, 15, 30), 204)
	var other series.Batch
	other.AddSeries(labels.FromStrings(series.MetricName, "other", "prometheus", "p", "replica", "a"))
	other.AddSample(n.now().UnixMilli(), 0, 1)
	n.expect(&other, 204)
	n.at(1030)
	n.expect(one("b", 1, 16, 31, 46), 204)
	n.has("a0 a15 a30 b46")
}

func TestTheSeamFollowsRelabelling(t *testing.T) {
	bare := series.AppendLabels(nil, labels.FromStrings(series.MetricName, "m"))
	n := newNode(t, func(o *Options) { o.Storage.Stored = func(series.Labels) (series.Labels, bool) { return bare, true } })
	n.storing = func(b *series.Batch) error {
		b.Relabel(0, bare)
		return nil
	}
	n.takeOver()
	n.contains(n.stored(), `{__name__="m"}:[{at:0 value:97} {at:15000 value:97} {at:34000 value:98} {at:49000 value:98}]`)
}

func TestAMixedRequestIsDivided(t *testing.T) {
	for _, version := range []int{1, 2} {
		n := newNode(t, nil)
		n.version = version
		n.send("a", 0, 204)
		b := one("b", 1)
		for _, ls := range [][]string{{"cluster", "c", "replica", "b"}, {"replica", "b"}, {"prometheus", "p", "job", "j"}} {
			b.AddSeries(labels.FromStrings(append(ls, series.MetricName, "m")...))
			b.AddSample(start.UnixMilli(), 0, 1)
		}
		b.Metadata = []series.Metadata{{Metric: "m", Type: "gauge", Help: "h"}}
		n.expect(b, 202)
		n.has("a0")
		n.contains(n.stored(), `{__name__="m", cluster="c"}`, `{__name__="m", replica="b"}`, `{__name__="m", job="j", prometheus="p"}`)
		n.contains(n.db.Metadata(series.DefaultTenant, "m", 1), "Help:h")
		found, err := n.Unpaired(t.Context(), n.db.Queryable(series.DefaultTenant))
		n.must(err)
		n.contains(found, "Label:replica Values:[b]", "ha.pair-labels")
	}
}

func TestTenantsElectApart(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.tenant = "other"
	n.send("b", 1, 204)
	n.has("b1")
	pairs, _ := n.Pairs(t.Context(), "other")
	if len(pairs) != 1 || pairs[0].Elected != "b" {
		t.Errorf("%+v", pairs)
	}
}

func TestARefusalIsNotSilence(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.storing = func(*series.Batch) error { return ingest.ErrThrottled }
	for second := 20; second < 100; second += 20 {
		n.send("a", second, 429)
		n.send("b", second+15, 429)
	}
	n.storing = nil
	n.send("a", 100, 204)
	n.send("b", 101, 202)
}

func TestAnUnfinishedRequestIsNotSilence(t *testing.T) {
	n := newNode(t, nil)
	n.storing = func(*series.Batch) error {
		n.storing = nil
		n.send("b", 100, 202)
		return nil
	}
	n.send("a", 0, 204)
	n.send("b", 129, 202)
	n.send("b", 130, 204)
	n.has("a0 b100 b129 b130")
}

func TestAFailedReplayGoesOn(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.send("b", 10, 202)
	n.send("b", 25, 202)
	n.storing = func(b *series.Batch) error {
		if b.Timestamps[0] > start.UnixMilli()+10_000 {
			return ingest.ErrOverloaded
		}
		return nil
	}
	n.send("b", 40, 503)
	n.storing = nil
	n.send("b", 45, 204)
	n.has("a0 b10 b25 b45")
}

func TestANewHomeKeepsElectionAndSeam(t *testing.T) {
	for _, change := range []func(*node){(*node).restart, func(n *node) { n.group.Lead() }} {
		n := newNode(t, nil)
		n.takeOver()
		change(n)
		n.at(100)
		n.expect(one("a", 50, 65), 202)
		n.expect(one("b", 19), 204) // a repetition
		n.has("a0 a15 b34 b49")
		change(n)
		n.send("a", 200, 202)
		n.send("a", 229, 202)
		n.at(230)
		n.expect(one("a", 51, 230), 204)
		if got := n.stored()[`{__name__="m", prometheus="p"}`]; got[4].at < 54_000 {
			t.Errorf("%v", got)
		}
	}
}

func TestTheBufferWaitsForAnElectedReplicaThatLags(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.send("b", 10, 202)
	n.send("b", 25, 202)
	n.at(70)
	n.expect(one("a", 2), 204) // It dies while it catches up.
	n.send("b", 100, 204)
	n.has("a0 a2 b10 b25 b100")

	n.send("a", 101, 202)
	n.at(102 + 30*lagMax)
	if n.expect(one("b", 110), 204); n.buffered != 0 {
		t.Errorf("%d bytes wait for a replica that never catches up", n.buffered)
	}
}

func TestAHomeThatReturnsHasItsBuffer(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	n.send("b", 10, 202)
	n.send("b", 25, 202)
	n.group.Resign()
	n.sweep()
	n.group.Lead()
	n.send("b", 40, 202)
	n.send("b", 70, 204)
	n.has("a0 b10 b25 b40 b70")

	n.group.Resign()
	n.at(131)
	if n.sweep(); len(n.pairs) > 0 {
		t.Error("a former home keeps the pair")
	}
}

// unconfirmed applies batches, and may say that it does not know.
type unconfirmed struct {
	kv.Store
	fails *bool
}

func (u unconfirmed) Apply(b *kv.Batch, d kv.Durability) error {
	if err := u.Store.Apply(b, d); err != nil || !*u.fails {
		return err
	}
	return kv.ErrUnconfirmed
}

func TestAnUnconfirmedElectionHoldsBothBack(t *testing.T) {
	fails := false
	n := newNode(t, func(o *Options) { o.Rows = unconfirmed{o.Rows, &fails} })
	n.send("a", 0, 204)
	fails = true
	n.send("b", 30, 503)
	fails = false
	n.send("a", 31, 202)
	n.send("b", 32, 204)
	n.has("a0 b32")
}

func TestARowChangesOnlyFromWhatItsHomeHasRead(t *testing.T) {
	n := newNode(t, nil)
	n.send("a", 0, 204)
	stale, staleDoor := n.Tracker, n.door
	n.restart()
	n.send("b", 10, 202)
	n.send("b", 40, 204)
	n.Tracker = stale
	n.door = staleDoor
	n.send("c", 41, 202)
	n.send("a", 42, 202)
	n.has("a0 b10 b40")
}

func TestTheBufferIsBounded(t *testing.T) {
	account := memory.New(1<<30, memory.Options{}).Use("test").Lasting()
	n := newNode(t, func(o *Options) {
		o.BufferBytesMax = 3 * (heldBytes + 128)
		o.Memory = account
		o.Holder = memory.NewPool(1 << 30).Pinned("test")
	})
	n.send("a", 0, 204)
	for second := 5; second < 30; second += 5 {
		n.send("b", second, 202)
	}
	n.send("b", 30, 204)
	n.has("a0 b15 b20 b25 b30")

	n.restart()
	account.Give(account.Held())
	for second, status := range []int{202, 202, 202, 503} { // Until b has written here, a's own queue has to keep the rest.
		n.send("a", 40+second, status)
	}
	if held := n.options.Holder.Bytes(); held != n.buffered+n.tracked.Load() {
		t.Errorf("%d bytes are charged for buffers of %d", held, n.buffered)
	}
	n.send("b", 44, 204)
	n.send("a", 45, 202)
	n.send("b", 76, 204)
	if n.fill(t.Context()); n.buffered != 0 {
		t.Errorf("old requests hold %d bytes", n.buffered)
	}
	n.send("a", 80, 202)
	n.send("a", 110, 204)
	n.at(2000)
	if n.sweep(); account.Held() != 0 || n.options.Holder.Bytes() != 0 || len(n.pairs) != 0 {
		t.Errorf("%d silent pairs hold %d bytes", len(n.pairs), account.Held())
	}
}

func TestPairsAreBounded(t *testing.T) {
	n := newNode(t, nil)
	var rows kv.Batch
	for i := range PairsMax - 1 {
		rows.Set(keyspace.AppendString(tenantPrefix(n.tenant), fmt.Sprint(i)), fmt.Appendf(nil, `{"replica":"a","renewed":%d}`, start.UnixMilli()))
	}
	n.must(n.store.Apply(&rows, kv.Sync))
	n.send("a", 0, 204)
	further := func(name string) *series.Batch {
		b := new(series.Batch)
		b.AddSeries(labels.FromStrings(series.MetricName, "m", "cluster", name, "replica", "a"))
		b.AddSample(n.now().UnixMilli(), 0, 1)
		return b
	}
	n.contains(string(n.expect(further(strings.Repeat("c", nameBytesMax)), 400).Body()), "label_too_long")
	n.contains(string(n.expect(further("c"), 400).Body()), "refused 1 sample (too_many_pairs)", `{cluster="c"}`)
	broken := bytes.Replace(remotewrite.AppendV1(nil, one("xyz", 0)), []byte("xyz"), []byte("xy\xff"), 1)
	n.contains(n.post(snappy.Encode(nil, broken)).String(), "400", "invalid_utf8")
	if len(n.pairs) != 1 {
		t.Errorf("%d pairs are in memory", len(n.pairs))
	}
	n.send("a", int((expireAfter + time.Second).Seconds()), 204)
	for _, c := range n.sweep() {
		_, err := n.askRow(t.Context(), c)
		n.must(err)
	}
	n.expect(further("c"), 204)
	left := 0
	n.must(n.eachRow(n.tenant, func([]byte, key, row) { left++ }))
	if left != 2 {
		t.Errorf("%d rows are left, want those of the two pairs that write", left)
	}
}

func TestStoredRow(t *testing.T) {
	n := newNode(t, nil)
	n.takeOver()
	k := []byte("Hanonymous\x00\x01{prometheus=\"p\"}\x00\x01")
	value, err := n.store.Get(k)
	n.must(errors.Join(err, CheckRow(k, value)))
	n.contains(string(value), `{"replica":"b","previous":"a","since":1772366449000,"switches":1,"last":1772366415000,`+
		`"renewed":1772366449000,"guessed":true,"buffers":[{"holder":"1/1/1772366400000","from":1772366344000,"until":1772367004000}]}`)
	if CheckRow(k, value[1:]) == nil || CheckRow(k[:12], value) == nil {
		t.Error("a damaged row passes")
	}
}
