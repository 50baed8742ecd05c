package space

import (
	"context"
	"fmt"
	"runtime"
	"time"
)

const (
	expiryInterval = 100 * time.Millisecond
	// expiryPause leaves the lock to clients while many keys are due.
	expiryPause = time.Millisecond
	// syncInterval leaves the other half of a second to the sync itself.
	syncInterval       = 500 * time.Millisecond
	statusInterval     = time.Second
	checkpointInterval = time.Minute
	// checkpointPause follows a checkpoint that folded nothing.
	checkpointPause = time.Second
	// loadKeys is how many keys are loaded in one hold of the lock.
	loadKeys = 256
)

// AfterExpiry has f called under the lock after each round of active expiry. It needs the lock.
func (s *Set) AfterExpiry(f func()) { s.afterExpiry = f }

// runLoading brings the stored keys into memory that no command has asked for yet.
func (s *Set) runLoading(ctx context.Context) {
	defer close(s.loaded)
	for ctx.Err() == nil {
		s.Lock()
		done, err := s.loadLocked()
		s.Unlock()
		if err != nil {
			s.stop(fmt.Errorf("load keys: %w", err))
		}
		if done {
			return
		}
		runtime.Gosched()
	}
}

func (s *Set) loadLocked() (done bool, err error) {
	for _, d := range s.databases {
		if !d.db.Loaded() {
			_, err := d.db.Warm(loadKeys)
			return false, err
		}
	}
	return true, nil
}

// runExpiry removes expired keys, and keeps the limits and the status up to date.
func (s *Set) runExpiry(ctx context.Context) {
	status := time.NewTicker(statusInterval)
	defer status.Stop()
	for wait := expiryInterval; pause(ctx, wait); {
		s.checkRoom()
		s.Lock()
		s.divideMemoryLocked()
		s.repairLocked()
		wait = expiryInterval
		for _, d := range s.databases {
			if d.db.Tick(s.Stamp()) {
				wait = expiryPause
			}
		}
		if s.afterExpiry != nil {
			s.afterExpiry()
		}
		select {
		case <-status.C:
			s.publishLocked()
		default:
		}
		if s.log.Write(s.Unlock().written) != nil { // the disk is full, or the Set has stopped
			wait = expiryInterval
		}
	}
}

// runSyncs never takes the lock, which a script may hold for long.
func (s *Set) runSyncs(ctx context.Context) {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.target.syncDue:
		}
		_ = s.Save() // a full disk is tried again; other errors stop the Set
	}
}

func (s *Set) runCheckpoints(ctx context.Context) {
	defer s.backlog.report(0, nil) // nobody may wait for another one
	aged := time.NewTicker(checkpointInterval)
	defer aged.Stop()
	for more, failing := false, false; ctx.Err() == nil; {
		// On a full disk, only a checkpoint frees the rows of deleted keys.
		if !more && !failing && s.logBytes() < s.options.SegmentBytes && (s.full.Load() == nil || s.logBytes() == 0) {
			select {
			case <-ctx.Done():
				return
			case <-s.backlog.due:
				continue
			case <-time.After(checkpointPause):
				continue
			case <-aged.C:
			}
		}
		if s.target.syncDue != nil {
			_ = s.target.Sync() // brings the tail into the store; runSyncs tries again
		}
		segment, err := checkpoint(ctx, s.store, s.options)
		s.backlog.report(segment.Bytes, err)
		if err != nil && !failing && ctx.Err() == nil {
			s.options.Log.Error("checkpoint of the memory keyspaces failed and is retried", "error", err)
		}
		if more, failing = segment.More, err != nil; segment.Bytes == 0 {
			pause(ctx, checkpointPause)
		}
	}
}

// pause waits for d, and reports whether ctx goes on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
