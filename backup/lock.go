package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// Work is what a lock is held for.
type Work string

// A server's backup gives way to another server's, and pruning to everything. Backups wait for
// pruning that has begun.
const (
	ServerBackup  Work = "backup by a server"
	CommandBackup Work = "backup by a command"
	Pruning       Work = "pruning"
)

// ErrBusy means that other work runs in the repository.
var ErrBusy = errors.New("the repository is in use")

// CommandHolder begins the holder of a lock whose name is never used again.
const CommandHolder = "command-"

const (
	locksPrefix  = "locks/"
	lockLifeMax  = 5 * time.Minute
	lockRenewals = 5 // in one life
	lockBytesMax = 1 << 10
	lockLook     = time.Second
	unlockMax    = 2 * time.Second
	// skewMax is how far another clock may be ahead before its times are not believed.
	skewMax = time.Hour
)

// Lock announces work in a repository. Everybody writes a lock first and reads the others
// afterwards, so of two that begin together at least one sees the other. The lock of a process
// that was killed expires.
type Lock struct {
	Holder string // a file name; a holder has one lock at a time
	Work   Work
	Life   time.Duration // without renewal; default five minutes
	Now    func() time.Time
}

// lockObject is the content of a lock.
type lockObject struct {
	Work  Work      `json:"work"`
	Until time.Time `json:"until"`
}

// Hold calls work under the lock, or fails with ErrBusy. The context of work ends if the lock
// cannot be renewed in time.
func (l Lock) Hold(ctx context.Context, in Repository, work func(context.Context) error) error {
	l.Life = cmp.Or(l.Life, lockLifeMax)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockMax)
		defer cancel()
		_ = in.Remove(ctx, locksPrefix+l.Holder) // else it expires
	}()
	until, err := l.write(ctx, in)
	if err != nil {
		return err
	}
	held, release := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer release(nil)
	renewing.Go(func() { release(l.renew(held, in, until)) })
	if err = l.await(held, in); err == nil {
		err = work(held)
	}
	if err != nil && held.Err() != nil {
		return context.Cause(held)
	}
	return err
}

func (l Lock) write(ctx context.Context, in Repository) (until time.Time, err error) {
	until = l.Now().Add(l.Life).UTC()
	text, err := json.Marshal(lockObject{l.Work, until})
	if err == nil {
		err = in.Put(ctx, locksPrefix+l.Holder, bytes.NewReader(text), int64(len(text)))
	}
	if err != nil {
		return until, fmt.Errorf("lock the repository: %w", err)
	}
	return until, nil
}

// renew returns when ctx ends, or with an error when the lock has expired.
func (l Lock) renew(ctx context.Context, in Repository, until time.Time) error {
	var failed error
	for sleep.For(ctx, l.Life/lockRenewals) {
		left := until.Sub(l.Now())
		if left <= l.Life/lockRenewals {
			return errors.Join(fmt.Errorf("the lock in the repository was not renewed within %s", l.Life), failed)
		}
		limited, cancel := context.WithTimeout(ctx, left-l.Life/lockRenewals)
		next, err := l.write(limited, in)
		cancel()
		if failed = err; failed == nil {
			until = next
		}
	}
	return nil
}

// await returns once no other lock is in the way.
func (l Lock) await(ctx context.Context, in Repository) error {
	for {
		wait, err := l.check(ctx, in)
		if err != nil || !wait {
			return err
		}
		if !sleep.For(ctx, lockLook) {
			return ctx.Err()
		}
	}
}

// check reads the other locks. It fails with ErrBusy if l has to give way.
func (l Lock) check(ctx context.Context, in Repository) (wait bool, err error) {
	objects, err := in.List(ctx, locksPrefix)
	if err != nil {
		return false, fmt.Errorf("list locks: %w", err)
	}
	for _, o := range objects {
		holder := path.Base(o.Name)
		if holder == l.Holder || strings.HasPrefix(holder, unfinished) {
			continue
		}
		other, err := readLock(ctx, in, o.Name)
		if err != nil {
			return false, err
		}
		switch left := other.Until.Sub(l.Now()); {
		case left <= 0 || left > skewMax:
			if l.Work == Pruning && left <= 0 && strings.HasPrefix(holder, CommandHolder) {
				_ = in.Remove(ctx, o.Name) // it is in nobody's way
			}
		case l.Work == Pruning, l.Work == ServerBackup && other.Work == ServerBackup:
			return false, fmt.Errorf("%w: %s holds a lock for %s", ErrBusy, holder, other.Work)
		case other.Work == Pruning:
			wait = true
		}
	}
	return wait, nil
}

// readLock returns the zero lock, which has expired, for one that is gone, is archived or is no lock.
func readLock(ctx context.Context, in Repository, name string) (lock lockObject, err error) {
	content, err := in.Get(ctx, name)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrArchived) {
		return lock, nil
	}
	if err != nil {
		return lock, fmt.Errorf("read lock: %w", err)
	}
	defer content.Close()
	text, err := io.ReadAll(io.LimitReader(content, lockBytesMax))
	if err != nil {
		return lock, fmt.Errorf("read lock %s: %w", name, err)
	}
	if valid := json.Unmarshal(text, &lock) == nil; !valid {
		return lockObject{}, nil
	}
	return lock, nil
}
