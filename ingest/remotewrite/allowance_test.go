//test:unraced
package remotewrite

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"

	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// knowsAll recognizes each series by its symbols.
type knowsAll struct{ series.Known }

func (knowsAll) Rest() {}

func (knowsAll) MatchSymbols(refs []uint32, symbols *series.Symbols) uint32 {
	symbols.PairBytesMax = int(symbols.Places[refs[1]].Length)
	return 1
}

func oneSymbolInSeries(t *testing.T, length, count int) []byte {
	r := &writev2.Request{Symbols: []string{"", "__name__", strings.Repeat("x", length)}}
	for range count {
		r.Timeseries = append(r.Timeseries, writev2.TimeSeries{LabelsRefs: []uint32{1, 2}, Samples: []writev2.Sample{{Value: 1}}})
	}
	return marshalV2(t, r)
}

func TestLongLabelsOfKnownSeriesAreCharged(t *testing.T) {
	for count, want := range map[int]error{1000: nil, 5000: ErrTooLarge} {
		var b series.Batch
		b.Recognize(knowsAll{})
		if err := DecodeV2(&b, oneSymbolInSeries(t, 60_000, count), series.LabelRules{}); !errors.Is(err, want) {
			t.Errorf("%d series: %v", count, err)
		}
	}
}

func TestCutLeavesWhatUnpacksToMuch(t *testing.T) {
	var c Cutter
	for count, want := range map[int]bool{1000: true, 100_000: false} {
		c.Begin("", placement.Layout{}, series.LabelRules{}, math.MinInt64, math.MaxInt64)
		if _, ok := c.Cut(2, oneSymbolInSeries(t, 120, count), func(placement.Slot, int, int) {}); ok != want {
			t.Errorf("%d series: taken is %v", count, ok)
		}
	}
}

func TestDivideAsksForItsTables(t *testing.T) {
	full := errors.New("full")
	d := NewDivider("replica", []string{"cluster"})
	d.Allowance().Ask = func(int) (int, error) { return 0, full }
	for version, field := range map[int]string{1: "\x0a\x00", 2: "\x22\x00"} {
		if _, err := d.Divide(version, bytes.Repeat([]byte(field), 1<<20), 1); !errors.Is(err, full) || d.MemoryBytes() > 1<<20 {
			t.Errorf("version %d: %d bytes, %v", version, d.MemoryBytes(), err)
		}
	}
}
