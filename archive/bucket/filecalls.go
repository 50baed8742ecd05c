package bucket

import (
	"context"
	"fmt"
	"time"
)

const (
	// fileCallsMax bounds the threads that a hanging mount can hold.
	fileCallsMax = 256
	// fileSilenceMax bounds each step of an upload or a listing.
	fileSilenceMax = time.Minute
)

// fileCalls ends the wait for a file system that hangs, as NFS does without its server. It has an element for each running call.
type fileCalls chan struct{}

// run waits for work as long as that calls progress in time. Nothing can interrupt a system call, so work may outlast run:
// progress then tells it to stop. After an error the caller must not touch what work writes.
func (calls fileCalls) run(ctx context.Context, silenceMax time.Duration, work func(progress func() error) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.NewTimer(silenceMax)
	defer silence.Stop()
	select {
	case calls <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-silence.C:
		return fmt.Errorf("%d calls to the directory of archive.to hang: repair the mount, and restart the node if they still hang", cap(calls))
	}
	done := make(chan error, 1)
	go func() {
		defer func() { <-calls }()
		done <- work(func() error {
			silence.Reset(silenceMax)
			return ctx.Err()
		})
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-silence.C:
		return fmt.Errorf("the directory of archive.to has not responded for %s", silenceMax)
	}
}
