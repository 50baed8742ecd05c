package log

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"go.etcd.io/raft/v3"
)

// broken is what a cycle panics with when a group cannot go on: Raft has no other way to
// end one.
type broken struct{ error }

// guard runs a part of the cycle, unless the group has ended. An error, and a panic of
// Raft's over what it has read or been sent, end the group; other panics go on.
func (g *Group) guard(part func() error) {
	g.mu.Lock()
	ended := g.err != nil
	g.mu.Unlock()
	if ended {
		return
	}
	defer func() {
		switch x := recover().(type) {
		case nil:
		case broken:
			g.host.forgotten = g.host.forgotten || errors.Is(x.error, ErrForgotten)
			g.fail(x.error)
		case error: // of storage
			var read readError
			if !errors.As(x, &read) {
				panic(x)
			}
			g.fail(x)
		default:
			panic(x)
		}
	}()
	if err := part(); err != nil {
		g.fail(err)
	}
}

// readError is an error of the store's, which Raft panics with.
type readError struct{ error }

func (e readError) Unwrap() error { return e.error }

// forgotten begins what Raft says when a leader counts on entries that this member has confirmed
// and does not have, as after its whole machine was put back.
const forgotten = "tocommit("

// raftLogger passes on what is out of the ordinary. Raft tells a great deal else.
type raftLogger struct{ log *slog.Logger }

var _ raft.Logger = raftLogger{}

func (raftLogger) Debug(...any)          {}
func (raftLogger) Debugf(string, ...any) {}
func (raftLogger) Info(...any)           {}
func (raftLogger) Infof(string, ...any)  {}

func (l raftLogger) Warning(v ...any) { l.log.Debug("raft", "message", fmt.Sprint(v...)) }
func (l raftLogger) Warningf(f string, v ...any) {
	l.log.Debug("raft", "message", fmt.Sprintf(f, v...))
}
func (l raftLogger) Error(v ...any)            { l.log.Warn("raft", "message", fmt.Sprint(v...)) }
func (l raftLogger) Errorf(f string, v ...any) { l.log.Warn("raft", "message", fmt.Sprintf(f, v...)) }

func (raftLogger) Panic(v ...any) { panic(broken{errors.New(fmt.Sprint(v...))}) }
func (raftLogger) Panicf(f string, v ...any) {
	err := fmt.Errorf(f, v...)
	if strings.HasPrefix(f, forgotten) {
		err = fmt.Errorf("%w: %w", ErrForgotten, err)
	}
	panic(broken{err})
}
func (raftLogger) Fatal(v ...any)            { panic(broken{errors.New(fmt.Sprint(v...))}) }
func (raftLogger) Fatalf(f string, v ...any) { panic(broken{fmt.Errorf(f, v...)}) }
