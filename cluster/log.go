package cluster

import (
	"bytes"
	"context"
	"log"
	"log/slog"
	"net"
	"time"

	"golang.org/x/time/rate"
)

// gossipWriter gives memberlist's lines to slog: its errors are warnings, as it goes on
// and tries again, and all else is for who debugs. While a node is away it has an error
// a second, of which a few say enough.
type gossipWriter struct {
	log    *slog.Logger
	errors *rate.Limiter
}

func gossipLog(l *slog.Logger) *log.Logger {
	return log.New(gossipWriter{l, rate.NewLimiter(rate.Every(time.Minute), 5)}, "", 0)
}

func (w gossipWriter) Write(line []byte) (int, error) {
	text, level := bytes.TrimSpace(line), slog.LevelDebug
	stopping := bytes.Contains(text, []byte(net.ErrClosed.Error())) // This node has closed its own port.
	if bytes.HasPrefix(text, []byte("[ERR]")) && !stopping && w.errors.Allow() {
		level = slog.LevelWarn
	}
	if w.log.Enabled(context.Background(), level) {
		if _, after, ok := bytes.Cut(text, []byte("memberlist: ")); ok {
			text = after
		}
		w.log.Log(context.Background(), level, "gossip", "says", string(text))
	}
	return len(line), nil
}
