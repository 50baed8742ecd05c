package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/varve-db/varve/internal/s3client"
)

// Bucket is a Repository in an S3 bucket, or in one of a server that speaks its
// protocol.
type Bucket struct {
	client       *s3client.Client
	name, prefix string
}

// BucketOptions say how a bucket is reached.
type BucketOptions = s3client.Options

const (
	// bucketAttempts bridge about two and a half minutes: no client waits for a backup.
	bucketAttempts = 12
	partsMax       = 10_000 // of one upload, by S3's rules
)

// NewBucket returns the repository under prefix in the bucket called name.
func NewBucket(name, prefix string, o BucketOptions) (*Bucket, error) {
	o.Attempts = cmp.Or(o.Attempts, bucketAttempts)
	client, err := s3client.New(o)
	if err != nil {
		return nil, fmt.Errorf("reach bucket %s at %q: %w", name, o.Endpoint, err)
	}
	return &Bucket{client: client, name: name, prefix: strings.Trim(prefix, "/")}, nil
}

// Close closes the idle connections.
func (b *Bucket) Close() error {
	b.client.Close()
	return nil
}

func (b *Bucket) key(name string) string { return path.Join(b.prefix, name) }

// Put uploads an object.
func (b *Bucket) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	return b.wrap("upload", name, b.client.Upload(ctx, b.name, b.key(name), s3client.Content{
		Body: &sized{in: content, size: size}, Type: "application/octet-stream", PartBytes: int(max(s3client.PartBytes, size/partsMax+1)),
	}))
}

// sized fails at the end of a content that has another size, so that no object is made of it.
type sized struct {
	in         io.Reader
	size, read int64
}

func (s *sized) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	s.read += int64(n)
	if errors.Is(err, io.EOF) && s.read != s.size {
		err = fmt.Errorf("%w: %d bytes instead of %d", ErrCorrupt, s.read, s.size)
	}
	return n, err
}

// Get downloads an object.
func (b *Bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, err := b.client.Download(ctx, b.name, b.key(name), 0, 0)
	return body, b.wrap("download", name, err)
}

// Probe asks for the first byte of an object.
func (b *Bucket) Probe(ctx context.Context, name string) error {
	body, err := b.client.Download(ctx, b.name, b.key(name), 0, 1)
	if err != nil {
		return b.wrap("download", name, err)
	}
	_, _ = io.CopyN(io.Discard, body, 2) // so that the connection is used again
	return body.Close()
}

// ProbeCold implements Prober. A request for content would keep an object of Intelligent-Tiering at the highest price.
func (b *Bucket) ProbeCold(ctx context.Context, name string) error {
	if b.client.InInstantTier(ctx, b.name, b.key(name)) {
		return nil
	}
	return b.Probe(ctx, name)
}

// List lists objects.
func (b *Bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	under := b.prefix
	if under != "" {
		under += "/"
	}
	found, err := b.client.List(ctx, b.name, under+prefix)
	if err != nil {
		return nil, b.wrap("list", prefix, err)
	}
	var list []Object
	for _, o := range found {
		list = append(list, Object{strings.TrimPrefix(o.Name, under), o.Size, o.Changed, o.Cold})
	}
	return list, nil
}

// Remove deletes an object.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	return b.wrap("remove", name, b.client.Remove(ctx, b.name, b.key(name)))
}

func (b *Bucket) wrap(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	if s3client.NoObject(err) {
		err = ErrNotFound
	} else if s3client.Archived(err) {
		err = fmt.Errorf("%w (InvalidObjectState)", ErrArchived)
	}
	return fmt.Errorf("%s s3://%s/%s: %w", verb, b.name, b.key(name), err)
}
