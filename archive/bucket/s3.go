package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/s3client"
)

// Get repeats a refused request for about 3 seconds, and a stalled one with more patience.
const (
	getAttempts   = 6
	getPause      = 100 * time.Millisecond
	getStallMax   = 4 * time.Second
	getSlowMax    = 12 * time.Second
	getSilenceMax = 20 * time.Second
)

// s3Prefix is a prefix in a bucket of an S3 server.
type s3Prefix struct {
	meters
	name, prefix   string
	quick, patient *s3client.Client
}

// Split returns the bucket and the prefix of s3://bucket/path. The prefix is empty or ends with a slash.
func Split(address string) (name, prefix string, err error) {
	rest, ok := strings.CutPrefix(address, "s3://")
	name, prefix, _ = strings.Cut(strings.TrimRight(rest, "/")+"/", "/")
	if !ok || strings.ContainsAny(name, ":@") || path.Clean("/"+prefix+"x") != "/"+prefix+"x" {
		return "", "", errors.New("write it as s3://bucket/path") // The address may hold a password.
	}
	return name, prefix, s3client.CheckNames(name, prefix+"x")
}

// New returns the bucket at s3://bucket/path. It does not connect yet. metrics may be nil.
func New(address string, o s3client.Options, metrics prometheus.Registerer) (*Bucket, error) {
	name, prefix, err := Split(address)
	if err != nil {
		return nil, err
	}
	s := &s3Prefix{meters: newMeters(metrics), name: name, prefix: prefix}
	o.Sent = func(r *http.Request) { s.count(r.Method) }
	if s.patient, err = s3client.New(o); err != nil {
		return nil, err
	}
	o.Attempts, o.Pause, o.Timeout, o.SlowTimeout = getAttempts, getPause, getStallMax, getSlowMax
	s.quick, err = s3client.New(o)
	return &Bucket{meters: s.meters, place: s, s3: s, address: "s3://" + name + "/" + prefix}, err
}

func (s *s3Prefix) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	attempts, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(getSilenceMax, cancel)
	defer silence.Stop()
	var content []byte
	body, err := s.quick.Download(attempts, s.name, s.prefix+name, offset, length)
	if err == nil {
		defer body.Close()
		content = make([]byte, length)
	}
	for rest := content; err == nil && len(rest) > 0; {
		var n int
		silence.Reset(getSilenceMax)
		n, err = counted{body, s.received}.Read(rest)
		if rest = rest[n:]; len(rest) == 0 {
			return content, nil
		}
	}
	switch {
	case err != nil && attempts.Err() != nil:
		err = fmt.Errorf("the S3 server has sent nothing for %s", getSilenceMax)
	case err == io.EOF, s3client.TooShort(err): // A wrapped io.EOF is a closed connection.
		return nil, tooShort(offset + length)
	}
	return nil, err
}

func (s *s3Prefix) open(ctx context.Context, name string) (io.ReadCloser, error) {
	return s.patient.Download(ctx, s.name, s.prefix+name, 0, 0)
}

func (s *s3Prefix) put(ctx context.Context, name string, content io.Reader, size int64) error {
	return s.patient.Upload(ctx, s.name, s.prefix+name, s3client.Content{Body: content, PartBytes: s3client.PartBytesFor(size)})
}

func (s *s3Prefix) expiry(ctx context.Context, name string) (time.Time, error) {
	return s.patient.Expiry(ctx, s.name, s.prefix+name)
}

func (s *s3Prefix) list(ctx context.Context) ([]s3client.Object, error) {
	all, err := s.patient.List(ctx, s.name, s.prefix)
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].Name = strings.TrimPrefix(all[i].Name, s.prefix)
	}
	return all, nil
}
