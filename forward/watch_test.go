package forward

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// firstShard is a cluster in which no other member takes the lead.
type firstShard struct {
	abstains, abstained atomic.Bool
}

func (*firstShard) Revision() uint64                                            { return 0 }
func (*firstShard) Since(_ context.Context, _ string, own int64) (int64, error) { return own, nil }
func (*firstShard) Reached(context.Context, string, uint64) error               { return nil }

func (c *firstShard) Abstain(string) (withdraw func()) {
	c.abstains.Store(true)
	c.abstained.Store(true)
	return func() { c.abstains.Store(false) }
}

func TestALeaderStopsAbstainingBeforeItStoresAGap(t *testing.T) {
	withNode(t, func(n *node) {
		var down atomic.Bool
		down.Store(true)
		n.receive("to", away(&down))
		c := new(firstShard)
		n.cluster = c
		n.disk.before = func(b *kv.Batch) {
			if c.abstains.Load() && b.Ops()[0].Key[0] == keyspace.Forwarding {
				t.Error("the others learn of the gap while the leader abstains")
			}
		}
		n.settings.QueueBytesMax = 2000
		n.configure("to")
		n.start()
		for range 40 {
			n.write("m", 20, nil)
			time.Sleep(3 * time.Second)
		}
		if s := n.status("to"); len(s.Gaps) == 0 || !c.abstained.Load() {
			t.Errorf("abstained: %t; %+v", c.abstained.Load(), s)
		}
	})
}
