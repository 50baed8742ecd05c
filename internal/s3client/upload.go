package s3client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

// PartBytes is the default size of a part of an upload. S3 takes no smaller ones but the last.
const PartBytes = 5 << 20

// partsMax is the most parts that S3 takes for one object.
const partsMax = 10_000

// PartBytesFor returns the smallest size of parts with which an object of a size can be uploaded.
func PartBytesFor(size int64) int { return int(max(PartBytes, size/partsMax+1)) }

// abortMax bounds the request that removes the parts of a failed upload.
const abortMax = time.Second

// Content is what an object is made of.
type Content struct {
	Body      io.Reader
	Type      string
	PartBytes int
}

// upload is one object on its way.
type upload struct {
	*Client
	bucket, name string
	settings     minio.PutObjectOptions
	content      io.Reader
	partBytes    int

	part []byte // that was read last
	last bool   // the content ends with it
}

// Upload stores an object, in parts if it is large. Each part has its own attempts. The parts of
// a failed upload may stay until RemoveParts.
func (c *Client) Upload(ctx context.Context, bucket, name string, content Content) error {
	if err := CheckNames(bucket, name); err != nil {
		return err
	}
	u := &upload{
		Client: c, bucket: bucket, name: name, content: content.Body, partBytes: cmp.Or(content.PartBytes, PartBytes),
		settings: minio.PutObjectOptions{ContentType: content.Type, DisableContentSha256: true, ServerSideEncryption: c.encryption},
	}
	if err := u.read(); err != nil {
		return err
	}
	if !u.last {
		return u.sendParts(ctx)
	}
	return c.repeat(ctx, func() error {
		_, err := c.core.PutObject(ctx, bucket, name, bytes.NewReader(u.part), int64(len(u.part)), digest(u.part), "", u.settings)
		return err
	})
}

// read reads the next part. Only io.EOF ends the content.
func (u *upload) read() error {
	part, short := bytes.NewBuffer(u.part[:0]), u.partBytes/16 // a short object needs no whole buffer
	_, err := part.ReadFrom(io.LimitReader(u.content, int64(short)))
	if err == nil && part.Len() == short {
		part.Grow(u.partBytes - short + bytes.MinRead)
		_, err = part.ReadFrom(io.LimitReader(u.content, int64(u.partBytes-short)))
	}
	u.part, u.last = part.Bytes(), part.Len() < u.partBytes
	return err
}

// digest lets the server verify a part.
func digest(part []byte) string {
	sum := md5.Sum(part)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (u *upload) sendParts(ctx context.Context) error {
	var id string
	begun := 0
	err := u.repeat(ctx, func() (err error) {
		begun++
		id, err = u.core.NewMultipartUpload(ctx, u.bucket, u.name, u.settings)
		return err
	})
	var parts []minio.CompletePart
	var size int64
	for err == nil && len(u.part) > 0 {
		sent := minio.CompletePart{PartNumber: len(parts) + 1}
		settings := minio.PutObjectPartOptions{Md5Base64: digest(u.part), DisableContentSha256: true}
		attempts := 0
		err = u.repeat(ctx, func() error {
			attempts++
			answer, err := u.core.PutObjectPart(ctx, u.bucket, u.name, id, sent.PartNumber, bytes.NewReader(u.part), int64(len(u.part)), settings)
			sent.ETag = answer.ETag
			return err
		})
		parts, size, u.part = append(parts, sent), size+int64(len(u.part)), u.part[:0]
		if attempts > 1 { // the transport may still read the buffer for one that was given up
			u.part = nil
		}
		if err == nil && !u.last {
			err = u.read()
		}
	}
	if err == nil {
		err = u.complete(ctx, id, parts, size)
	}
	if err == nil && begun > 1 {
		// A lost answer may have left an upload without parts. If this fails, it only takes a name.
		_ = u.RemoveParts(ctx, u.bucket, u.name)
	}
	if err != nil && id != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortMax)
		defer cancel()
		_ = u.core.AbortMultipartUpload(ctx, u.bucket, u.name, id) // err is the news
	}
	return err
}

// complete joins the parts. If the answer to an attempt was lost, the next one finds no upload:
// then the object tells whether it was completed, as a name has only one content.
func (u *upload) complete(ctx context.Context, id string, parts []minio.CompletePart, size int64) error {
	settings := u.settings
	settings.ServerSideEncryption = nil // S3 takes the header only when an upload begins.
	failed := u.repeat(ctx, func() error {
		_, err := u.core.CompleteMultipartUpload(ctx, u.bucket, u.name, id, parts, settings)
		return err
	})
	if code(failed) != minio.NoSuchUpload {
		return failed
	}
	object, err := u.head(ctx, u.bucket, u.name)
	if err != nil || object.Size != size {
		return failed
	}
	return nil
}
