package pebblekv

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestFailingBackgroundWorkIsKnownAndRarelyLogged(t *testing.T) {
	var text strings.Builder
	now := time.Unix(1, 0)
	e := newEvents(Options{Logger: slog.New(slog.NewTextHandler(&text, nil)), Now: func() time.Time { return now }})
	for range 2 * failingFor / fullPause {
		e.backgroundError(syscall.ENOSPC)
		now = now.Add(fullPause)
	}
	if lines := strings.Count(text.String(), "\n"); lines != 2 || !e.failures.failing() {
		t.Errorf("%d lines, failing: %v", lines, e.failures.failing())
	}
	now = now.Add(failingFor)
	if e.failures.failing() {
		t.Error("the work still counts as failing")
	}
}
