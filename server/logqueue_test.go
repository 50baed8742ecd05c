package server

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/server/config"
)

// gatedLog blocks each write until open is closed.
type gatedLog struct {
	open chan struct{}
	text strings.Builder
}

func (l *gatedLog) Write(line []byte) (int, error) {
	<-l.open
	return l.text.Write(line)
}

func TestABlockedLogDropsItsOldestLines(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const lineBytes, fit, more = 1 << 10, logQueueBytesMax >> 10, 10
		log := &gatedLog{open: make(chan struct{})}
		q, began := NewLogQueue(log, config.Log{Format: "json"}), time.Now()
		for i := range 1 + fit + more { // The first is being written.
			fmt.Fprintf(q, "%*d\n", lineBytes-1, i)
		}
		q.Flush()
		if waited := time.Since(began); waited != logLineWait+logFlushWait || q.Lost() != more {
			t.Errorf("waited for %v, and lost %d lines", waited, q.Lost())
		}
		time.AfterFunc(time.Second, func() { close(log.open) })
		q.Flush()
		lines := strings.Split(log.text.String(), "\n")
		if len(lines) != 3+fit || !strings.HasSuffix(lines[1], `"lines":10}`) || strings.TrimSpace(lines[2]) != "11" {
			t.Fatalf("%d lines, which begin with %q", len(lines), lines[:3])
		}
		if fmt.Fprint(q, "at once"); !strings.HasSuffix(log.text.String(), fmt.Sprint(fit+more, "\nat once")) {
			t.Error("a log that has caught up lacks the last lines")
		}
	})
}

func TestAClosedLogCountsItsLines(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	q := NewLogQueue(w, config.Log{})
	fmt.Fprintln(q, "lost")
	if q.Flush(); q.Lost() != 1 {
		t.Errorf("%d lines were lost", q.Lost())
	}
}
