package s3client

import (
	"context"
	"errors"
	"io"

	"github.com/minio/minio-go/v7"
)

// progressBytes is how much must have come since the last break for the attempts to be counted
// anew. A large object over a poor line has many breaks.
const progressBytes = 1 << 20

// Download reads length bytes of an object from offset on; a length of 0 reads to its end. It asks
// for the rest when a response breaks off or stalls.
func (c *Client) Download(ctx context.Context, bucket, name string, offset, length int64) (io.ReadCloser, error) {
	d := &download{ctx: ctx, client: c, bucket: bucket, name: name, offset: offset, brokenAt: offset}
	if length > 0 {
		d.end = offset + length
	}
	if err := c.repeat(ctx, d.open); err != nil {
		return nil, err
	}
	return d, nil
}

type download struct {
	ctx          context.Context // an io.Reader gets none when it is read
	client       *Client
	bucket, name string
	etag         string // of the first response
	body         io.ReadCloser

	offset, end int64 // an end of 0 is the object's
	brokenAt    int64
	breaks      int   // since there was progress
	failed      error // for good
}

// open asks for the object from d's offset on.
func (d *download) open() (err error) {
	var o minio.GetObjectOptions
	switch {
	case d.end > 0:
		err = o.SetRange(d.offset, d.end-1)
	case d.offset > 0:
		err = o.SetRange(d.offset, 0)
	}
	if err == nil && d.etag != "" {
		err = o.SetMatchETag(d.etag)
	}
	if err != nil {
		return err
	}
	body, info, _, err := d.client.core.GetObject(d.ctx, d.bucket, d.name, o)
	if err != nil {
		return err
	}
	d.body = body
	d.etag = info.ETag
	return nil
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	for d.failed == nil {
		n, err := d.body.Read(p)
		d.offset += int64(n)
		switch {
		case err == nil:
			return n, nil
		case errors.Is(err, io.EOF), d.end > 0 && d.offset >= d.end:
			d.failed = io.EOF
		default:
			d.failed = d.resume(err)
		}
		if n > 0 {
			return n, d.failed
		}
	}
	return 0, d.failed
}

func (d *download) resume(cause error) error {
	if d.offset-d.brokenAt >= progressBytes {
		d.breaks = 0
	}
	d.brokenAt = d.offset
	d.breaks++
	if d.breaks >= d.client.options.Attempts || !d.client.pause(d.ctx, d.breaks) {
		return cause
	}
	d.body.Close()
	if err := d.client.repeat(d.ctx, d.open); err != nil {
		return errors.Join(cause, err)
	}
	return nil
}

// Close implements io.Closer.
func (d *download) Close() error { return d.body.Close() }
