package wire

import (
	"context"
	"errors"
	"net"
	"sync"
)

// Serve calls answer for each connection of l until ctx ends, and closes it afterwards. It serves
// limit connections at once and closes further ones. Answer may call release to give up its place
// before it returns.
func Serve(ctx context.Context, l net.Listener, limit int, answer func(conn net.Conn, release func())) error {
	var running sync.WaitGroup
	defer running.Wait()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	places := make(chan struct{}, limit)
	for {
		conn, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		}
		select {
		case places <- struct{}{}:
		default:
			conn.Close()
			continue
		}
		running.Go(func() {
			release := sync.OnceFunc(func() { <-places })
			defer release()
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			answer(conn, release)
		})
	}
}
