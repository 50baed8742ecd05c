package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/need"
)

// verifyCacheBytes bounds the decoded timestamps that the check of a file keeps.
const verifyCacheBytes = 8 << 20

// Uploader puts generations into the bucket.
type Uploader struct {
	Bucket *bucket.Bucket
	// Folder takes one temporary file for each upload. A start has to empty it.
	Folder string
	// Room returns an error if the disk cannot take so many more bytes.
	Room func(bytes int64) error
	// Store and Host go into the trailers.
	Store func() string
	Host  string
	// Retention returns the policy in force, and the earlier ones whose grace runs.
	Retention func() retention.History
}

func (u *Uploader) keptAt(at time.Time) keeping {
	return keeping{policy: u.Retention().Policy, now: at}
}

// MayLack reports whether a piece is not lost although the bucket lacks one of its objects.
func (u *Uploader) MayLack(ctx context.Context, p catalog.Piece, o catalog.Object, now time.Time) bool {
	switch u.keptAt(now).why(p, o.Resolution) {
	case need.None:
		return true
	case need.Kept:
		return false
	}
	// The object only serves another width, and any other one can take over: see keeping.remains.
	return slices.ContainsFunc(p.Objects, func(other catalog.Object) bool {
		return other.Name != o.Name && u.Bucket.Probe(ctx, other.Name, other.Size) == nil
	})
}

// checkExpiry fails if an object is still needed when the bucket removes it. The zero time means never.
func (u *Uploader) checkExpiry(p catalog.Piece, o catalog.Object, expires time.Time) error {
	if expires.IsZero() {
		return nil
	}
	kept := u.keptAt(expires)
	if kept.why(p, o.Resolution) == need.None {
		return nil
	}
	keep, _ := kept.term(p, o.Resolution)
	return &EarlyExpiryError{Object: o, At: expires, piece: p, keep: keep}
}

// EarlyExpiryError means that a lifecycle rule would remove an object that the retention still needs then.
type EarlyExpiryError struct {
	Object catalog.Object
	At     time.Time

	piece catalog.Piece
	keep  time.Duration
}

// Error implements error.
func (e *EarlyExpiryError) Error() string {
	return fmt.Sprintf("a lifecycle rule of the bucket would remove %s on %s, before its retention ends (%s): "+
		"varve archive list prints a rule that fits", e.Object.Name, e.At.UTC().Format(time.DateOnly), keepText(e.keep))
}

// Upload stores sealed generations, the samples first, and returns p with them as its objects. It does not list the piece.
func (u *Uploader) Upload(ctx context.Context, p catalog.Piece, rows kv.Reader, generations []block.Generation) (catalog.Piece, error) {
	head := piece.Trailer{
		Tenant: p.Tenant, Start: p.Start, Width: p.Width, Fingerprint: p.Fingerprint, Replaces: p.Replaces,
		Store: u.Store(), Host: u.Host, Count: len(generations),
	}
	whole := planned(p, generations)
	p.Objects = nil
	for i, g := range generations {
		head.Index = i
		o, err := u.uploadObject(ctx, whole, head, rows, g)
		if err != nil {
			return p, err
		}
		p.Objects = append(p.Objects, o)
	}
	return p, nil
}

func (u *Uploader) uploadObject(
	ctx context.Context, p catalog.Piece, head piece.Trailer, rows kv.Reader, g block.Generation,
) (o catalog.Object, err error) {
	if err := os.MkdirAll(u.Folder, 0o750); err != nil {
		return o, err
	}
	file, err := os.CreateTemp(u.Folder, "archive-")
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	g.Flushes = slices.Clone(g.Flushes)
	for i := range g.Flushes {
		g.Flushes[i].Counters = nil // Places in the log would only make the row larger.
	}
	o, sum, err := piece.Write(guardedFile{ctx, file, u.Room}, rows, g, head)
	if err == nil && len(g.Flushes) > 0 {
		err = verifyFile(ctx, file, o.Size, g.ID)
	}
	if err != nil {
		return o, fmt.Errorf("write a temporary file: %w", err)
	}
	expires, err := u.Bucket.Put(ctx, o.Name, file, sum)
	if err != nil {
		return o, err
	}
	return o, u.checkExpiry(p, o, expires)
}

// guardedFile stops a long write when the node stops, or before the disk is full.
type guardedFile struct {
	ctx  context.Context
	file *os.File
	room func(bytes int64) error
}

func (f guardedFile) Write(b []byte) (int, error) {
	if err := errors.Join(f.ctx.Err(), f.room(int64(len(b)))); err != nil {
		return 0, err
	}
	return f.file.Write(b)
}

// verifyFile checks an object as varve check would, through the reader that queries use.
func verifyFile(ctx context.Context, file *os.File, size int64, id block.ID) error {
	rows, err := piece.Open(piece.FromFile(file), size, id)
	if err != nil {
		return err
	}
	v, err := block.VerifyWithin(ctx, rows, id, verifyCacheBytes, nil)
	switch {
	case err != nil:
		return err
	case v.Damaged > 0:
		return fmt.Errorf("the copy of %s is damaged: %s", id, v.Damage[0].Reason)
	case !v.Readable:
		return fmt.Errorf("the copy of %s has no summary", id)
	}
	return nil
}
