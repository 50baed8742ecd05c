package server

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/server/config"
)

const (
	// logQueueBytesMax bounds the lines that wait for a blocked log.
	logQueueBytesMax = 1 << 20
	// logLineWait is how long a caller waits for its line. After that, nobody waits until the log has caught up.
	logLineWait = 50 * time.Millisecond
	// logFlushWait is how long the end of the process waits for the last lines.
	logFlushWait = 3 * time.Second
)

// LogQueue is the io.Writer between the server's logger and standard error. It keeps a blocked log, such as a full pipe
// or a hung disk, from stalling ingestion and alerting. varve serve creates one for the process.
//
// Write puts a line into a queue, and a goroutine writes the queue out. While the log keeps up, Write waits for its
// line, so a crash loses none. While the log is blocked, Write returns at once, and a full queue drops its oldest
// lines. All methods are safe for concurrent use.
type LogQueue struct {
	to      io.Writer
	notices *slog.Logger // writes to the log directly
	lost    atomic.Uint64

	mu      sync.Mutex
	lines   [][]byte
	bytes   int
	dropped int           // since the last notice
	empty   chan struct{} // is closed when the goroutine that writes has ended; nil while there is none
}

// NewLogQueue returns a queue that writes to w. c gives the format of the queue's own warning about dropped lines.
func NewLogQueue(w io.Writer, c config.Log) *LogQueue {
	notices, _ := NewLogger(w, config.Log{Format: c.Format})
	return &LogQueue{to: w, notices: notices}
}

// Write takes one line. It never fails.
func (q *LogQueue) Write(line []byte) (int, error) {
	if wasEmpty := q.add(bytes.Clone(line)); wasEmpty {
		q.wait(logLineWait)
	}
	return len(line), nil
}

// Flush waits a few seconds at most for the queued lines. Call it before the process ends. q may be nil.
func (q *LogQueue) Flush() {
	if q != nil {
		q.wait(logFlushWait)
	}
}

// Lost counts the lines that were dropped, or that the log refused. q may be nil.
func (q *LogQueue) Lost() uint64 {
	if q == nil {
		return 0
	}
	return q.lost.Load()
}

// add queues a line, and drops the oldest lines to make room. If no goroutine was writing, it starts one and returns
// true.
func (q *LogQueue) add(line []byte) (wasEmpty bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 && q.bytes+len(line) > logQueueBytesMax {
		q.popLocked()
		q.dropped++
		q.lost.Add(1)
	}
	q.lines = append(q.lines, line)
	q.bytes += len(line)
	if q.empty != nil {
		return false
	}
	q.empty = make(chan struct{})
	go q.writeAll()
	return true
}

func (q *LogQueue) popLocked() []byte {
	line := q.lines[0]
	q.lines[0], q.lines = nil, q.lines[1:]
	q.bytes -= len(line)
	return line
}

// writeAll writes lines until the queue is empty.
func (q *LogQueue) writeAll() {
	for {
		line, dropped, ok := q.next()
		if !ok {
			return
		}
		if dropped > 0 {
			q.notices.Warn("lines were dropped, because the log was blocked", "lines", dropped)
		}
		if _, err := q.to.Write(line); err != nil {
			q.lost.Add(1)
		}
	}
}

// next takes the oldest line, and the number of those that were dropped before it. Without a line, it marks the queue as empty.
func (q *LogQueue) next() (line []byte, dropped int, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.empty)
		q.empty = nil
		return nil, 0, false
	}
	dropped, q.dropped = q.dropped, 0
	return q.popLocked(), dropped, true
}

// wait returns when the queue is empty, or after limit.
func (q *LogQueue) wait(limit time.Duration) {
	q.mu.Lock()
	empty := q.empty
	q.mu.Unlock()
	if empty == nil {
		return
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-empty:
	case <-timer.C:
	}
}
