package cluster_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
)

func TestNotesAndHeartbeatsArriveWithAndWithoutPackets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		defer pass(time.Minute) // memberlist ends its last probes
		s := simulated{t, wiretest.New(1)}
		var notes atomic.Pointer[cluster.Notes]
		a := join(t, wire.Options{Address: "a:7481", Network: s.net.Host("a", "127.0.0.1")},
			cluster.Options{Node: cluster.Node{Name: "a", Address: "127.0.0.1:7481"}, Notes: notes.Load})
		defer a.stop(t)
		publish := func(text string) { notes.Store(&cluster.Notes{Problems: map[string]string{"damage": text}}) }
		publish("before b starts")
		b := s.start("b", 2, 2, 0)
		defer b.stop(t)
		expect := func(text string, noPackets bool) {
			t.Helper()
			want(t, b, "a up, b up")
			if m := b.List()[0]; m.Notes == nil || m.Notes.Problems["damage"] != text || m.NoPackets != noPackets {
				t.Fatalf("%+v with %+v, want %q and NoPackets %v", m, m.Notes, text, noPackets)
			}
		}
		pass(5 * time.Second)
		expect("before b starts", false)

		s.net.Lose(1)
		pass(time.Minute)
		publish("without packets")
		pass(3 * time.Second)
		expect("without packets", true)

		s.net.Lose(0)
		publish(strings.Repeat("x", cluster.NotesBytesMax))
		pass(3 * time.Second)
		expect("without packets", false)
		publish("")
		pass(3 * time.Second)
		expect("", false)
	})
}
