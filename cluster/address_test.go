package cluster_test

import (
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
)

func TestPacketsGoWhereAMembersNameLeads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		defer pass(time.Minute) // memberlist ends its last probes
		s := simulated{t, wiretest.New(1)}
		a := s.start("a", 1, 1, 0)
		defer a.stop(t)
		b := join(t, wire.Options{Address: "b:7481", Network: s.net.Host("b", "127.0.0.2")},
			cluster.Options{
				Node:    cluster.Node{Name: "b", Address: "127.0.0.99:7481"}, // It advertises this for good, and nobody listens there.
				Located: func() string { return "b:7481" },
				Seeds:   []string{"a:7481"},
			})
		defer b.stop(t)
		pass(15 * time.Second)
		for range 60 {
			want(t, a, "a up, b up")
			want(t, b, "a up, b up")
			if m := b.List()[0]; m.NoPackets || m.SendsTo != "127.0.0.2:7481" || a.Gossips() != 2 || b.Gossips() != 2 {
				t.Fatalf("%+v; a gossips with %d, b with %d", m, a.Gossips(), b.Gossips())
			}
			pass(time.Second)
		}
	})
}
