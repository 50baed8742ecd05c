package forward

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

//test:unraced
func TestATableIsChargedAsTheHeapGrows(t *testing.T) {
	for _, protocol := range []string{"", protocol2} {
		n := &node{t: t}
		n.configure("to " + protocol)
		o := Options{Pool: memory.NewPool(1 << 30)}.withDefaults()
		var tb table
		tb.open(&n.settings, n.settings.Destinations[0], &o)
		tb.reset()
		before := heaptest.Live()
		for i := range 80_000 {
			ls := series.AppendLabels(nil, labels.FromStrings("__name__", "m", "job", "j", "path", fmt.Sprintf("%098d", i)))
			tb.register(&wal.Record{Registrations: []wal.Registration{{Ref: index.Ref(i + 1), Labels: ls}}})
		}
		heaptest.Expect(t, before, o.Pool.SeriesBytes())
		if tb.reset(); o.Pool.SeriesBytes() != 0 {
			t.Errorf("an empty table holds %d bytes", o.Pool.SeriesBytes())
		}
	}
}

func TestLabelsBeyondTheMemoryArriveThroughAFile(t *testing.T) {
	for _, protocol := range []string{"", protocol2} {
		withNode(t, func(n *node) {
			var broken, exceeded atomic.Bool
			n.pool = memory.NewPool(8 << 20)
			folder := n.t.TempDir()
			n.createFile = func() (File, error) {
				if broken.Load() {
					return nil, errors.New("the disk is broken")
				}
				return os.CreateTemp(folder, "")
			}
			r := n.receive("to", func(http.ResponseWriter, *http.Request) bool {
				exceeded.CompareAndSwap(false, n.pool.PinnedFree() < 0)
				return false
			})
			n.configure("to " + protocol)
			n.start()
			want := samples{}
			writeAll := func() {
				for i := range 1200 {
					n.write(fmt.Sprint(strings.Repeat("m", 3000), i), 1, want)
				}
				time.Sleep(settled)
			}
			broken.Store(true)
			writeAll()
			n.contains(fmt.Sprintf("%+v", n.status("to")), "the disk is broken")
			broken.Store(false)
			writeAll()
			writeAll()
			n.expect(r, want)
			if n.stop(); exceeded.Load() || n.pool.SeriesBytes() != 0 {
				t.Errorf("the share was exceeded: %t; %d bytes are held at the end", exceeded.Load(), n.pool.SeriesBytes())
			}
		})
	}
}
