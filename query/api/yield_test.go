package api

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/bubble"
)

func TestStalledStreamYieldsToWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		conn, client := net.Pipe()
		defer client.Close()
		began := time.Now()
		// Writes wait for 20 seconds, then they have room, and then they wait again.
		obstructs := func() bool { return time.Since(began) < 20*time.Second || time.Since(began) > time.Minute }
		c := &call{http: new(fasthttp.RequestCtx), api: &API{
			deps:    Deps{Obstructs: func() func() bool { return obstructs }},
			options: Options{Logger: slog.New(slog.DiscardHandler), BlockTimeout: time.Hour},
		}}
		c.http.Init2(conn, nil, false)
		goesOn := c.goesOnYielding(t.Context())
		defer c.end()
		if err := goesOn(); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte("block")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != 90*time.Second {
			t.Errorf("the write ended after %v: %v", time.Since(began), err)
		}
		if err := goesOn(); !errors.Is(err, errObstructs) {
			t.Errorf("the next block: %v", err)
		}
	})
}
