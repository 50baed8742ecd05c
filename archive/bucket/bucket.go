package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/varve-db/varve/internal/s3client"
)

// A failed request wraps one of these errors, or that of the caller's context.
var (
	ErrMissing = errors.New("the bucket lacks the object")
	ErrCold    = errors.New("the object is in a storage class that has to be restored before it can be read")
	ErrChanged = errors.New("the object differs from what was uploaded")
	ErrAway    = errors.New("the request to the bucket has failed")
)

// place stores objects. explain gives its errors their kinds.
type place interface {
	get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	open(ctx context.Context, name string) (io.ReadCloser, error)
	put(ctx context.Context, name string, content io.Reader, size int64) error
	expiry(ctx context.Context, name string) (time.Time, error)
	list(ctx context.Context) ([]s3client.Object, error)
}

// Bucket is a prefix in a bucket, or a directory.
type Bucket struct {
	meters
	place   place
	s3      *s3Prefix // the place, unless that is a directory
	address string    // ends with a slash
}

// IsDirectory reports whether the objects are files, which have no lifecycle rules.
func (b *Bucket) IsDirectory() bool { return b.s3 == nil }

// Close closes the idle connections.
func (b *Bucket) Close() {
	if !b.IsDirectory() {
		b.s3.quick.Close()
		b.s3.patient.Close()
	}
}

// Prefix returns what the keys of all objects begin with.
func (b *Bucket) Prefix() string {
	if b.IsDirectory() {
		return ""
	}
	return b.s3.prefix
}

// Address returns an object's address for other tools.
func (b *Bucket) Address(name string) string { return b.address + name }

// Get returns exactly length bytes of an object. The caller verifies them.
func (b *Bucket) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	content, err := b.place.get(ctx, name, offset, length)
	return content, explain(ctx, name, err)
}

func tooShort(size int64) error {
	return fmt.Errorf("%w: it has fewer than %d bytes", ErrChanged, size)
}

// Open returns a whole object. The reader asks for the rest when a response breaks off.
func (b *Bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	body, err := b.place.open(ctx, name)
	if err != nil {
		return nil, explain(ctx, name, err)
	}
	return counted{body, b.received}, nil
}

// Put uploads a whole file, reads it back, and compares its SHA-256 with sum. It returns the object's Expiry.
func (b *Bucket) Put(ctx context.Context, name string, file *os.File, sum [sha256.Size]byte) (expires time.Time, err error) {
	info, err := file.Stat()
	if err != nil {
		return expires, err
	}
	// A repeated upload must not put a damaged file in the place of a sound object.
	if err := compare(io.NewSectionReader(file, 0, info.Size()), sum); err != nil {
		return expires, fmt.Errorf("check %s before its upload: %w", file.Name(), err)
	}
	if err := b.upload(ctx, name, io.NewSectionReader(file, 0, info.Size()), sum); err != nil {
		return expires, err
	}
	return b.Expiry(ctx, name)
}

// Ensure uploads a small object and reads it back, unless the bucket has it already.
func (b *Bucket) Ensure(ctx context.Context, name string, content []byte) error {
	size := int64(len(content))
	// Any failure leads to the upload: without the right to list, S3 answers 403 for a missing object.
	if stored, err := b.Get(ctx, name, 0, size); err == nil && bytes.Equal(stored, content) {
		return nil
	}
	return b.upload(ctx, name, io.NewSectionReader(bytes.NewReader(content), 0, size), sha256.Sum256(content))
}

func (b *Bucket) upload(ctx context.Context, name string, content *io.SectionReader, sum [sha256.Size]byte) error {
	err := b.place.put(ctx, name, counted{io.NopCloser(content), b.sent}, content.Size())
	if s3client.Denied(err) {
		return fmt.Errorf("%w. If the bucket's policy demands a header for server-side encryption, set archive.s3.sse", explain(ctx, name, err))
	} else if err != nil {
		return explain(ctx, name, err)
	}
	body, err := b.Open(ctx, name)
	if err != nil {
		return err
	}
	defer body.Close()
	return explain(ctx, name, compare(body, sum))
}

func compare(content io.Reader, sum [sha256.Size]byte) error {
	hash := sha256.New()
	if _, err := io.Copy(hash, content); err != nil {
		return err
	}
	if [sha256.Size]byte(hash.Sum(nil)) != sum {
		return ErrChanged
	}
	return nil
}

// Expiry returns when a lifecycle rule removes an object. It is zero if the bucket names no such time.
func (b *Bucket) Expiry(ctx context.Context, name string) (time.Time, error) {
	at, err := b.place.expiry(ctx, name)
	return at, explain(ctx, name, err)
}

// List returns all objects. A listing may lag behind uploads and removals.
func (b *Bucket) List(ctx context.Context) ([]s3client.Object, error) {
	all, err := b.place.list(ctx)
	return all, explain(ctx, "list "+b.address, err)
}

// Probe returns nil if an object of a size can be read. It does not move the object to a dearer tier of Intelligent-Tiering.
func (b *Bucket) Probe(ctx context.Context, name string, size int64) error {
	if !b.IsDirectory() && b.s3.quick.InInstantTier(ctx, b.s3.name, b.s3.prefix+name) {
		return nil
	}
	_, err := b.Get(ctx, name, size-1, 1)
	return err
}

// explain gives an error of a request its kind.
func explain(ctx context.Context, what string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case s3client.NoObject(err), errors.Is(err, ErrMissing):
		err = ErrMissing
	case s3client.Archived(err):
		err = ErrCold
	case s3client.Denied(err):
		// Without the right to list, S3 also denies the request for an object that is missing.
		err = fmt.Errorf("%w: %v (the keys need s3:GetObject, s3:PutObject and s3:ListBucket)", ErrAway, err)
	case !errors.Is(err, ErrChanged):
		// The cause is not wrapped: a timeout or an io.EOF of the network is not the caller's.
		err = fmt.Errorf("%w: %v", ErrAway, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}
