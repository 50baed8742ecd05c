package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

// On a disk that is too full for the store to be opened the node waits, and goes on by
// itself when there is space: a process that ended would have to be started again.
const (
	roomEvery = 2 * time.Second
	// roomTellEvery is how often it says what it waits for.
	roomTellEvery = time.Minute
)

// room opens the store as soon as there is disk space for it.
type room struct {
	node *Node
	path string
	told time.Time
	// open opens the store. Tests replace it.
	open func() (*pebblekv.Store, error)
}

// errQuit ends a start, as the node was asked to quit.
var errQuit = errors.New("shutdown requested")

func openWithRoom(ctx context.Context, n *Node, c config.Config) (*pebblekv.Store, error) {
	r := &room{node: n, path: c.Storage.Path, open: func() (*pebblekv.Store, error) { return openStore(n, c) }}
	store, err := r.enter(ctx)
	n.health.set(phaseRecovering)
	return store, err
}

func (r *room) enter(ctx context.Context) (*pebblekv.Store, error) {
	store, err := r.attempt(ctx)
	for ; lacksRoom(err); store, err = r.attempt(ctx) {
		if err := r.wait(ctx, err); err != nil {
			return nil, err
		}
	}
	if err != nil {
		return nil, err
	}
	r.node.folder.shelf.store.Store(store)
	// The open store frees by itself what was deleted.
	for err = needsRoom(store); lacksRoom(err); err = needsRoom(store) {
		if err = r.wait(ctx, err); err != nil {
			break
		}
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// attempt opens the store. The engine does not return while there is no space for the
// rows of its log.
func (r *room) attempt(ctx context.Context) (*pebblekv.Store, error) {
	type opened struct {
		store *pebblekv.Store
		err   error
	}
	result := make(chan opened, 1)
	open := r.open
	go func() {
		store, err := open()
		result <- opened{store, err}
	}()
	for {
		select {
		case o := <-result:
			return o.store, o.err
		case <-time.After(roomEvery):
			if free, err := pebblekv.FreeBytes(r.path); err == nil && free < r.replayBytes() {
				needed := roughSize(int64(r.replayBytes()))
				r.tell(fmt.Errorf("%s is free, and replaying the log needs up to %s", roughSize(int64(free)), needed))
			}
			continue
		case <-ctx.Done():
		case <-r.node.quit:
		}
		break
	}
	go func() { // the process ends, most likely before this does
		if o := <-result; o.err == nil {
			if err := o.store.Close(); err != nil {
				r.node.log.Error("close the store", "err", err)
			}
		}
	}()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, errQuit
}

// replaySpareBytes is what the store keeps free while it writes the rows of its log into tables.
const replaySpareBytes = 4 << 20

// replayBytes returns what a start may need for the rows of its log.
func (r *room) replayBytes() uint64 {
	sum := uint64(replaySpareBytes)
	entries, _ := os.ReadDir(filepath.Join(r.path, config.StoreFolder)) // A new store has no log.
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasSuffix(entry.Name(), ".log") {
			sum += uint64(info.Size())
		}
	}
	return sum
}

func (r *room) tell(err error) {
	r.node.folder.shelf.MakeRoom(int64(r.replayBytes())+asideRoomMin, "the start")
	r.node.health.set(phase{name: phaseFull.name + ": " + err.Error()})
	if time.Since(r.told) >= roomTellEvery {
		r.told = time.Now()
		r.node.log.Error("no disk space to open the store: free some, and the node goes on by itself", "storage", r.path, "err", err)
	}
}

func (r *room) wait(ctx context.Context, err error) error {
	r.tell(err)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.node.quit:
		return errQuit
	case <-time.After(roomEvery):
		return nil
	}
}

// needsRoom returns kv.ErrFull if nothing can be deleted, or if the store is new and
// cannot be written to: the database writes a few rows when it starts.
func needsRoom(store *pebblekv.Store) error {
	if store.Room() == kv.Stuck {
		return lack(store, kv.Low)
	}
	if store.Room() == kv.Plenty {
		return nil
	}
	if used, err := kv.Any(store, nil, nil); used || err != nil {
		return err
	}
	return lack(store, kv.Plenty)
}

// lack says how much space the store needs to have a given room.
func lack(store *pebblekv.Store, wanted kv.Room) error {
	const setting = "storage.disk-reserve"
	free, needed := store.Needs(wanted)
	return fmt.Errorf("%w: %s is free, and the start needs %s. Free space, or lower %s (%s), which is %s",
		kv.ErrFull, roughSize(free), roughSize(needed), config.EnvName(setting), setting, roughSize(store.Reserve()))
}

func roughSize(bytes int64) string { return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20)) }

func lacksRoom(err error) bool {
	return errors.Is(err, kv.ErrFull) || platform.Is(err, syscall.ENOSPC) || platform.Is(err, syscall.EDQUOT)
}
