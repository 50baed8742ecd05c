//go:build e2e

package regions

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// oneWay is how long a byte takes between two regions.
const oneWay = 35 * time.Millisecond

// line is the network between two regions.
type line struct {
	bytes atomic.Int64 // that have crossed

	mu   sync.Mutex
	open chan struct{} // closed unless the line is cut
}

func newLine() *line {
	l := &line{open: make(chan struct{})}
	close(l.open)
	return l
}

// cut holds all bytes back, as a broken network does, or lets them through again.
func (l *line) cut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.open:
		if cut {
			l.open = make(chan struct{})
		}
	default:
		if !cut {
			close(l.open)
		}
	}
}

func (l *line) await(ctx context.Context) bool {
	l.mu.Lock()
	open := l.open
	l.mu.Unlock()
	select {
	case <-open:
		return true
	case <-ctx.Done():
		return false
	}
}

// proxy returns an address that leads to target until the test ends.
func (l *line) proxy(t testing.TB, target string) string {
	listener, err := net.Listen("tcp", processtest.FreeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			all.Go(func() { l.connect(t.Context(), near, target) })
		}
	})
	return listener.Addr().String()
}

func (l *line) connect(ctx context.Context, near net.Conn, target string) {
	defer near.Close()
	if !l.await(ctx) {
		return
	}
	far, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	ctx, end := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() {
		near.Close()
		far.Close()
	})
	var both sync.WaitGroup
	both.Go(func() { l.carry(ctx, end, near, far) })
	l.carry(ctx, end, far, near)
	both.Wait()
}

// carry copies one direction, and then ends the connection.
func (l *line) carry(ctx context.Context, end func(), from, to net.Conn) {
	type piece struct {
		content []byte
		due     time.Time
	}
	flying := make(chan piece, 1024)
	go func() {
		defer close(flying)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			flying <- piece{bytes.Clone(buffer[:n]), time.Now().Add(oneWay)}
		}
	}()
	for p := range flying {
		time.Sleep(time.Until(p.due))
		if l.await(ctx) {
			if _, err := to.Write(p.content); err != nil {
				end()
			}
			l.bytes.Add(int64(len(p.content)))
		}
	}
	l.await(ctx)
	end()
}
