package bench

import (
	"os/exec"
	"testing"
	"time"
)

func TestWatchdogKillsOnlyAboveTheLimit(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "60")
	if err := cmd.Start(); err != nil {
		t.Skip(err)
	}
	wide := Watch(cmd.Process, 1<<30, t.Context().Done())
	for end := time.Now().Add(time.Minute); wide.PeakBytes() == 0 && time.Now().Before(end); {
		time.Sleep(watchdogPause)
	}
	tight := Watch(cmd.Process, 1, t.Context().Done())
	if err := cmd.Wait(); err == nil || wide.Killed() || !tight.Killed() {
		t.Errorf("the process ended with %v, at peaks of %d and %d bytes", err, wide.PeakBytes(), tight.PeakBytes())
	}
}
