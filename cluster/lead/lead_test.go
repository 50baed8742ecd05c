package lead_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/internal/bubble"
)

func took(t *testing.T, what string, began time.Time, least, most time.Duration) {
	t.Helper()
	if d := time.Since(began); d < least || d > most {
		t.Errorf("%s took %s, want %s to %s", what, d, least, most)
	}
}

func TestDoWaitsForAChangeWithoutPolling(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var g leadtest.Group
		tries := 0
		try := func(v lead.View) (bool, error) {
			tries++
			return v.Err != nil, v.Err
		}
		began := time.Now()
		if err := lead.Do(t.Context(), &g, 4*time.Second, try); !errors.Is(err, lead.ErrNoLeader) || tries != 2 {
			t.Errorf("%d tries, %v", tries, err)
		}
		took(t, "the wait", began, 4*time.Second, 4*time.Second)
		time.AfterFunc(1234*time.Millisecond, func() { g.Lead() })
		began = time.Now()
		if err := lead.Do(t.Context(), &g, 4*time.Second, try); err != nil {
			t.Error(err)
		}
		took(t, "the election", began, 1234*time.Millisecond, 1234*time.Millisecond)
	})
}

func TestDialEndsWithTheView(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := new(leadtest.Group).Follow("frozen", func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		time.AfterFunc(time.Second, func() { g.Resign() })
		began := time.Now()
		if _, err := lead.Dial(t.Context(), g, g.View(), "any"); !errors.Is(err, lead.ErrUnreached) {
			t.Error(err)
		}
		took(t, "the dial", began, time.Second, time.Second)
	})
}

// farewellConn closes as TLS does when its peer does not read.
type farewellConn struct{ net.Conn }

func (c farewellConn) NetConn() net.Conn { return c.Conn }

func (c farewellConn) Close() error {
	time.Sleep(5 * time.Second)
	return c.Conn.Close()
}

func TestCloseDoesNotWaitForTheLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		g := new(leadtest.Group).Follow("busy", func(context.Context) (net.Conn, error) { return farewellConn{near}, nil })
		conn, err := lead.Dial(t.Context(), g, g.View(), "any")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_ = conn.Close()
		took(t, "the close", began, 0, 0)
		if _, err := far.Write([]byte{0}); err == nil {
			t.Error("the connection is open")
		}
	})
}

func TestFormerLeaderIsLostOnceItIsSilent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var silent atomic.Bool
		s := lead.NewSource(func(string) bool { return silent.Load() })
		lost := func(v lead.View) <-chan struct{} {
			c := make(chan struct{})
			v.OnLoss(func() { close(c) })
			return c
		}
		s.Set(lead.View{Address: "a", Term: 1})
		first := lost(s.View())
		s.Set(lead.View{Term: 1})
		s.Set(lead.View{Address: "a", Term: 1})
		select {
		case <-first:
			t.Fatal("a leader that was missed for a moment is lost")
		case <-time.After(time.Minute):
		}

		s.Set(lead.View{Address: "b", Term: 2})
		began := time.Now()
		time.AfterFunc(2*time.Second, func() { silent.Store(true) })
		<-first
		took(t, "a leader that went on answering", began, 2*time.Second, 2200*time.Millisecond)

		silent.Store(false)
		second := lost(s.View())
		s.Set(lead.View{Here: true, Term: 3})
		began = time.Now()
		<-second
		took(t, "a leader that never fell silent", began, 10*time.Second, 11*time.Second)
	})
}

func TestWhileRunsOnceForEachPeriod(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var g leadtest.Group
		for i, change := range []func() *leadtest.Group{g.Lead, g.Lead, g.Resign, g.Lead} {
			time.AfterFunc(time.Duration(i+1)*time.Second, func() { change() })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		runs, led := 0, time.Duration(0)
		lead.While(ctx, &g, func(period context.Context) {
			began := time.Now()
			<-period.Done()
			runs++
			led += time.Since(began)
		})
		if runs != 3 || led != 8*time.Second {
			t.Errorf("%d runs for %s", runs, led)
		}
	})
}
