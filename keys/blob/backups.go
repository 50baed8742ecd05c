package blob

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// listEveryMax spaces the looks at the backups while objects are due.
const listEveryMax = time.Minute

// ErrBackingUp means that a backup runs, which may need any object.
var ErrBackingUp = errors.New("a backup is running")

// Backups tells which objects the kept backups need.
type Backups interface {
	// Update reads the backups. It may fail with ErrBackingUp.
	Update(context.Context) error
	// Has reports whether a backup needs an object. It holds after an Update that has succeeded.
	Has(address string) bool
}

// backupsLook is the last look at the backups.
type backupsLook struct {
	mu sync.Mutex
	at time.Time
	// unfinished says that more objects may have been due at that time than one round takes.
	unfinished bool
}

// dueObjects returns objects whose time has passed, and that no Reader and no backup needs.
//
// A look at the backups holds for the objects that were due before it. A backup with such an object has taken its snapshot
// at least KeepObjects earlier, so it was running or complete at the look.
func (s *Store) dueObjects(ctx context.Context, store kv.Store) (due []note, looked bool, err error) {
	dueAt := func(t time.Time) []byte { return retiredKey(t.Add(time.Millisecond), id{}) }
	now, backups := s.options.Now(), s.options.Backups
	if backups == nil {
		due, err = notes(store, kindRetired, dueAt(now), func(n note) bool { return !s.beingRead(n.id) })
		return due, true, err
	}
	look := &s.look
	look.mu.Lock()
	defer look.mu.Unlock()
	if !look.unfinished {
		if now.Sub(look.at).Abs() < min(time.Duration(s.keepObjects.Load()), listEveryMax) {
			return nil, false, nil
		}
		if waiting, err := kv.Any(store, prefix(kindRetired), dueAt(now)); err != nil || !waiting {
			return nil, true, err
		}
		look.at = now
		switch err := backups.Update(ctx); {
		case errors.Is(err, ErrBackingUp):
			return nil, false, nil
		case err != nil:
			return nil, true, fmt.Errorf("find out which of them the backups need: %w", err)
		}
	}
	due, err = notes(store, kindRetired, dueAt(look.at), func(n note) bool { return !backups.Has(n.address) && !s.beingRead(n.id) })
	look.unfinished = len(due) == collectRowsMax
	return due, true, err
}

// Findings says that no object is deleted.
func (s *Store) Findings(context.Context) (found []health.Finding) {
	const page = " See docs/keys/LARGE-VALUES.md#backups"
	if !s.held() {
		return found
	}
	if waiting, _ := kv.Any(s.store, prefix(kindRetired), keyspace.PrefixEnd(prefix(kindRetired))); waiting {
		found = append(found, health.Finding{
			Part: "keys", Kind: "objects-held", Severity: health.Warning,
			Text:   "The S3 objects of removed values stay until the loss of keys is accepted.",
			Advice: "Run varve cluster accept-loss all, unless this is a restored server whose original still uses the bucket." + page,
		})
	}
	return found
}

func (s *Store) held() bool { return s.options.Hold != nil && s.options.Hold() }

// HasObjects reports whether any value lies in an object store.
func HasObjects(r kv.Reader) (found bool) {
	_ = walkOwners(r, func(o owner) bool { // An unreadable store has findings of its own.
		found = o.address != ""
		return !found
	})
	return found
}

// Addresses returns those of all values in an object store, sorted. The list is never nil.
func Addresses(r kv.Reader) ([]string, error) {
	all := []string{}
	err := walkOwners(r, func(o owner) bool {
		if o.address != "" {
			all = append(all, o.address)
		}
		return true
	})
	slices.Sort(all)
	return all, err
}

// BackupNotes says what a backup of r relies on.
func BackupNotes(r kv.Reader) []string {
	if !HasObjects(r) {
		return nil
	}
	return []string{"the backup has only the addresses of values in S3: outside the server's backup.to, " +
		"it lacks those that were replaced or deleted once it is older than kv.s3.keep-deleted"}
}

// BackupLacks tells of the values whose chunks DropChunks has deleted ahead of the log. It reads a row of each value.
func BackupLacks(store kv.Store) []string {
	rows := store.Snapshot()
	hollow := 0
	err := walkOwners(rows, func(o owner) bool {
		if o.address == "" {
			if _, err := rows.Get(pieceKey(o.id, 0, 0)); errors.Is(err, kv.ErrNotFound) {
				hollow++
			}
		}
		return true
	})
	if err := errors.Join(err, rows.Close()); err != nil {
		return []string{"the snapshot may lack the content of large values: " + err.Error()}
	}
	if hollow == 0 {
		return nil
	}
	return []string{"the snapshot lacks the content of " + readable.Counted(hollow, "large value") +
		", which a node with a full disk removes ahead of its log: back up another node"}
}

// walkOwners leaves out damaged rows, which varve check reports.
func walkOwners(r kv.Reader, visit func(owner) bool) error {
	return kv.Walk(r, prefix(kindOwner), keyspace.PrefixEnd(prefix(kindOwner)), func([]byte, error) {}, func(key, value []byte) bool {
		o, err := decodeOwner(key, value)
		return err != nil || visit(o)
	})
}
