package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv/pebblekv"
)

// TestWaitForRoom has the store refuse to open twice for want of space, and then hang,
// as the engine does with rows of its log. Who asks the node to stop need not wait.
func TestWaitForRoom(t *testing.T) {
	n := openNode(t, nil, nil)
	defer n.Close()
	attempts := 0
	r := &room{node: n.Node, path: "data", open: func() (*pebblekv.Store, error) {
		if attempts++; attempts < 3 {
			return nil, fmt.Errorf("create MANIFEST: %w", syscall.ENOSPC)
		}
		return pebblekv.Open("data", pebblekv.Options{FS: vfs.NewMem()})
	}}
	store, err := r.enter(t.Context())
	if err != nil || attempts != 3 {
		t.Fatalf("%d attempts, %v", attempts, err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
	if said := strings.Count(n.log.String(), "no disk space to open the store"); said != 1 {
		t.Errorf("it was said %d times", said)
	}

	hangs := make(chan struct{})
	defer close(hangs)
	r.open = func() (*pebblekv.Store, error) { <-hangs; return nil, syscall.ENOSPC }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.enter(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("after the node was stopped: %v", err)
	}
	r.open = func() (*pebblekv.Store, error) { return nil, errors.New("something else") }
	if _, err := r.enter(t.Context()); err == nil || err.Error() != "something else" {
		t.Errorf("another error: %v", err)
	}
}

func TestARefusedStartNamesTheFigures(t *testing.T) {
	n := openNode(t, nil, nil)
	defer n.Close()
	r := &room{node: n.Node, path: "data", open: func() (*pebblekv.Store, error) {
		free := func() (uint64, error) { return 448 << 20, nil }
		return pebblekv.Open("data", pebblekv.Options{FS: vfs.NewMem(), Reserve: 600 << 20, FreeBytes: free})
	}}
	ended := make(chan error, 1)
	go func() {
		_, err := r.enter(t.Context())
		ended <- err
	}()
	await(t, func() bool { return strings.Contains(n.log.String(), "no disk space") })
	const want = "448.0 MiB is free, and the start needs 600.0 MiB. Free space, or lower VARVE_STORAGE_DISK_RESERVE"
	if log, ready := n.log.String(), n.health.obstacle().Error(); !strings.Contains(log, want) || !strings.Contains(ready, want) {
		t.Errorf("the log: %s\nreadiness: %s", log, ready)
	}
	n.Quit()
	if err := <-ended; !errors.Is(err, errQuit) {
		t.Error(err)
	}
}
