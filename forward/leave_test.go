package forward

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAQueueIsInherited(t *testing.T) {
	for _, c := range []struct{ before, after string }{
		{"[{url: @/wrong}]", "[{url: @/to}]"},
		{"[{url: @/to}]", "[{name: n, url: @/to}]"},
		{"[{name: a, url: @/other}, {name: b, url: @/to}]", "[{name: c, url: @/to}, {name: d, url: @/other}, {url: @/new}]"},
		{"[{url: @/other}, {url: @/wrong}]", "[{name: n, url: @/other}, {url: @/to}]"},
	} {
		for _, restart := range []bool{false, true} {
			withNode(t, func(n *node) {
				configure := func(text string) {
					n.configureText(strings.NewReplacer("@", "'"+receivers, "}", "'}").Replace(text))
				}
				var down atomic.Bool
				down.Store(true)
				r := n.receive("to", away(&down))
				configure(c.before)
				n.start()
				want := samples{}
				n.write("m", 2, want)
				time.Sleep(2 * settled)
				if restart {
					n.crash()
				}
				configure(c.after)
				if restart {
					n.start()
				}
				time.Sleep(time.Second)
				down.Store(false)
				time.Sleep(settled)
				n.expect(r, want)
				if all := n.forwarder.Status(); len(all) != len(n.settings.Destinations) {
					t.Errorf("%s: %+v", c.after, all)
				}
			})
		}
	}
}

// Neither of two new destinations inherits the queue, nor does one that comes later.
func TestABacklogThatIsGivenUpIsAProblem(t *testing.T) {
	withNode(t, func(n *node) {
		r := n.receive("later", nil)
		n.configure("wrong")
		n.start()
		n.write("m", 1, nil)
		time.Sleep(time.Minute)
		n.configure("a", "b")
		time.Sleep(time.Second)
		const times = "samples written from 2000-01-01T00:00:00Z to 2000-01-01T00:01:00Z"
		n.contains(n.status("wrong").Problems, times, "dropped at 2000-01-01T01:01:00Z")
		n.configure("a", "b", "later")
		time.Sleep(settled)
		n.expect(r, samples{})
		n.configure()
		time.Sleep(leftFor + time.Minute)
		n.flush()
		n.contains(n.status("wrong").Problems, times, causeRemoved)
		if n.logRows() > 0 {
			t.Error("a queue that has ended holds the log")
		}
		r = n.receive("wrong", nil)
		n.configure("wrong")
		want := samples{}
		n.write("m", 1, want)
		time.Sleep(settled)
		n.expect(r, want)
		n.contains(n.status("wrong").Problems, times)
	})
}
