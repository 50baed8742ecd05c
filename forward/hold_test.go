package forward

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/tsdb/wal"
)

// Nothing else ends an epoch here.
func TestTheOldestSamplesGoFirst(t *testing.T) {
	withNode(t, func(n *node) {
		var down atomic.Bool
		down.Store(true)
		r := n.receive("to", away(&down))
		n.settings.QueueBytesMax = 8000
		n.configure("to")
		n.start()
		all := samples{}
		for range 120 {
			n.write("m", 20, all)
			time.Sleep(3 * time.Second)
		}
		s := n.status("to")
		if len(s.Gaps) != 1 || s.QueuedBytes > s.BytesMax/2*3 || s.QueuedBytes < s.BytesMax/2 {
			t.Fatalf("%+v", s)
		}
		n.crash()
		down.Store(false)
		n.start()
		n.flush()
		time.Sleep(settled)
		for name, list := range all {
			for list[0].Time < s.Gaps[0].To {
				list = list[1:]
			}
			all[name] = list
		}
		n.expect(r, all)
	})
}

// The queue is far above its bound at the start, and takes minutes to drain.
func TestAQueueThatDrainsLosesNothing(t *testing.T) {
	withNode(t, func(n *node) {
		var down atomic.Bool
		down.Store(true)
		r := n.receive("to", func(w http.ResponseWriter, q *http.Request) bool {
			time.Sleep(5 * time.Second)
			return away(&down)(w, q)
		})
		n.configure("to queue_config: {max_shards: 1, max_samples_per_send: 20}")
		n.start()
		want := samples{}
		for range 40 {
			n.write("m", 20, want)
			time.Sleep(time.Second)
		}
		n.crash()
		time.Sleep(settled)
		down.Store(false)
		n.settings.QueueBytesMax = 500
		n.start()
		for range 50 {
			n.flush()
			time.Sleep(5 * time.Second)
		}
		n.expect(r, want)
	})
}

func TestASlowDestinationIsNotSparedForEver(t *testing.T) {
	var last trend
	for second := range int64(2 * sparedFor / time.Second) {
		r := row{Cursor: wal.Place{Sequence: uint64(second / 5)}}
		last = last.next(r, uint64(1000+10*second-second/5*30), 100, 1+1000*second)
		if !last.spared {
			return
		}
	}
	t.Error("a queue that grows from round to round is spared")
}
