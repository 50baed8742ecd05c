package index

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/series"
)

// TestGrowingValuesLeaveNoMemory floods the table with ever longer values, of which one in a
// hundred stays. No freed place fits a later value, and no block becomes empty.
//
//test:unraced
func TestGrowingValuesLeaveNoMemory(t *testing.T) {
	const rounds, flood = 8, 20_000
	setOf := func(i int) labels.Labels {
		return labels.FromStrings("__name__", "m", "job", "x", "path", fmt.Sprint(i, strings.Repeat("p", 200+i/flood*7)))
	}
	before, table := heaptest.Live(), New(Options{Seed: 5})
	checkCount := func() {
		if counted, taken := table.Bytes(), heaptest.Live()-before; max(counted-taken, taken-counted) > taken*15/100+512<<10 {
			t.Errorf("%d bytes are counted, and %d taken", counted, taken)
		}
	}
	lasting := map[int]Ref{}
	var full int64
	for round := range uint32(rounds) {
		for from := int(round) * flood; from < int(round+1)*flood; from += 100 {
			var sets []labels.Labels
			for i := range 100 {
				sets = append(sets, setOf(from+i))
			}
			refs, _ := table.Resolve(0, batchOf(t, sets...), round+1, nil)
			lasting[from] = refs[0]
			table.MarkCurrent([]Current{{refs[0], SteadySamples}, {refs[1], 1}})
		}
		checkCount()
		if round == 0 {
			full = table.Bytes()
		}
		table.SweepExcept(round+2, Grace{Recent: true, Since: 1, DropYoung: flood, Thorough: true}, func([]Ref) {})
		checkCount()
	}
	if size := table.Size(); size.Bytes > full/2 || size.Series != len(lasting) || size.Current != size.Steady {
		t.Errorf("%+v is left of %d lasting series, and one flood took %d bytes", size, len(lasting), full)
	}
	for i, ref := range lasting {
		if got := table.Find(0, series.AppendLabels(nil, setOf(i))); got != ref {
			t.Fatalf("series %d has the reference %d, want %d", i, got, ref)
		}
	}
}
