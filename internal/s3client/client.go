package s3client

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Options say how a server is reached. The zero value is Amazon's S3 over TLS.
type Options struct {
	Endpoint  string // host:port
	Region    string // empty: ask the server
	Insecure  bool   // plain HTTP
	PathStyle bool   // the bucket is in the path, not in the host name
	// Encryption is what uploads ask of the server: AES256, aws:kms or the ARN of a KMS key. Empty leaves it to the bucket.
	Encryption string
	// Timeout bounds each wait for the server to take or send bytes. The default is a minute.
	Timeout time.Duration
	// SlowTimeout, if it is longer, replaces Timeout for a minute after a stall or a late response.
	SlowTimeout time.Duration
	// Attempts is how often a request is sent. The default is 8, which bridges about 25 seconds.
	Attempts int
	// Pause is the wait before the second attempt, and doubles. The default is 200 ms.
	Pause time.Duration
	// Keys are asked in order. The default is the environment, the credentials file of the
	// AWS tools, and the machine's role.
	Keys []KeySource
	// Dial replaces the machine's network and its proxy.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Sent is called for each request, also for a repeated one.
	Sent func(*http.Request)
}

// idleMax connections stay open. The archive sends so many requests at once, round after round.
const idleMax = 64

// Client reaches the buckets of one server.
type Client struct {
	core        minio.Core
	options     Options
	keys        *keyChain
	credentials *credentials.Credentials
	transport   *http.Transport
	encryption  encrypt.ServerSide // may be nil
	reached     atomic.Bool        // a connection has been made
}

// New returns a client. It does not connect yet.
func New(o Options) (*Client, error) {
	// The library would make each of Amazon's endpoints a dual-stack one, which private DNS may not cover.
	dualStack := o.Endpoint == "" || strings.Contains(o.Endpoint, "dualstack")
	o.Endpoint = cmp.Or(o.Endpoint, "s3.amazonaws.com")
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	o.Attempts = cmp.Or(o.Attempts, 8)
	o.Pause = cmp.Or(o.Pause, 200*time.Millisecond)
	if o.Keys == nil {
		o.Keys = defaultKeys()
	}
	transport, err := minio.DefaultTransport(!o.Insecure)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = 0 // timed has the timer
	transport.MaxIdleConnsPerHost = idleMax
	if o.Dial != nil {
		transport.DialContext, transport.Proxy = o.Dial, nil
	}
	lookup := minio.BucketLookupAuto
	if o.PathStyle {
		lookup = minio.BucketLookupPath
	}
	c := &Client{options: o, keys: &keyChain{sources: o.Keys}, transport: transport}
	if c.encryption, err = parseEncryption(o.Encryption); err != nil {
		return nil, err
	}
	c.credentials = credentials.New(c.keys)
	c.core.Client, err = minio.New(o.Endpoint, &minio.Options{
		Creds: c.credentials, Secure: !o.Insecure, Region: o.Region, BucketLookup: lookup, MaxRetries: 1,
		Transport: &timed{next: transport, timeout: o.Timeout, slowTimeout: o.SlowTimeout, sent: o.Sent},
	})
	if err != nil {
		return nil, err
	}
	c.core.SetS3EnableDualstack(dualStack)
	return c, nil
}

// Close closes the idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// CheckNames refuses what no object can be called.
func CheckNames(bucket, name string) error {
	return cmp.Or(s3utils.CheckValidBucketName(bucket), s3utils.CheckValidObjectName(name))
}

// NoObject reports whether err says that an object does not exist.
func NoObject(err error) bool { return code(err) == minio.NoSuchKey }

// NoBucket reports whether err says that a bucket does not exist.
func NoBucket(err error) bool { return code(err) == minio.NoSuchBucket }

// Archived reports whether err says that an object has to be thawed before it can be read.
func Archived(err error) bool { return code(err) == "InvalidObjectState" }

// Denied reports whether err says that the keys lack a right.
func Denied(err error) bool { return code(err) == minio.AccessDenied }

// TooShort reports whether err says that a range begins behind the end of an object.
func TooShort(err error) bool { return code(err) == minio.InvalidRange }

// Object is an entry of a listing.
type Object struct {
	Name    string
	Size    int64 // bytes
	Changed time.Time
	// Cold means that its storage class may need a thaw. InInstantTier or a request for its content tells.
	Cold bool
}

// warmClasses are the storage classes that are known to be readable at once.
var warmClasses = []string{
	"", "STANDARD", "STANDARD_IA", "ONEZONE_IA", "REDUCED_REDUNDANCY", "GLACIER_IR", "EXPRESS_ONEZONE", "NEARLINE", "COLDLINE",
}

// InInstantTier reports whether an object is known to be in a tier of Intelligent-Tiering that needs no thaw.
// It sends a HEAD, which Amazon does not count as an access.
func (c *Client) InInstantTier(ctx context.Context, bucket, name string) bool {
	info, err := c.head(ctx, bucket, name)
	return err == nil && info.Headers.Get("X-Amz-Storage-Class") == "INTELLIGENT_TIERING" && info.Headers.Get("X-Amz-Archive-Status") == ""
}

// Expiry returns when a lifecycle rule removes an object. It is zero if the server names no such time.
func (c *Client) Expiry(ctx context.Context, bucket, name string) (time.Time, error) {
	info, err := c.head(ctx, bucket, name)
	// The library reads the date only if a rule's id follows it.
	_, date, _ := strings.Cut(info.Headers.Get("X-Amz-Expiration"), `expiry-date="`)
	date, _, _ = strings.Cut(date, `"`)
	date = cmp.Or(date, info.Headers.Get("X-Goog-Expiration"))
	if at, unreadable := http.ParseTime(date); unreadable == nil {
		return at, err
	}
	if at, unreadable := time.Parse(time.RFC3339, date); unreadable == nil {
		return at, err
	}
	return info.Expiration, err
}

func (c *Client) head(ctx context.Context, bucket, name string) (info minio.ObjectInfo, err error) {
	err = c.repeat(ctx, func() (err error) {
		info, err = c.core.StatObject(ctx, bucket, name, minio.StatObjectOptions{})
		return err
	})
	return info, err
}

// List returns all objects whose names begin with prefix. After a failed page it goes on behind the last
// object, and counts its attempts anew.
func (c *Client) List(ctx context.Context, bucket, prefix string) (list []Object, err error) {
	for done := false; !done && err == nil; {
		err = c.repeat(ctx, func() (err error) {
			if !sorted(list) {
				list = nil // Such a server cannot go on behind a name.
			}
			before := len(list)
			list, err = c.listRest(ctx, bucket, prefix, list)
			done = err == nil
			if !done && len(list) > before && sorted(list) && transient(err) && c.pause(ctx, 1) {
				return nil
			}
			return err
		})
	}
	return list, err
}

func sorted(list []Object) bool {
	return slices.IsSortedFunc(list, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
}

// listRest appends the objects behind the last one of a list.
func (c *Client) listRest(ctx context.Context, bucket, prefix string, list []Object) ([]Object, error) {
	o := minio.ListObjectsOptions{Prefix: prefix, Recursive: true}
	if len(list) > 0 {
		o.StartAfter = list[len(list)-1].Name
	}
	for info := range c.core.ListObjectsIter(ctx, bucket, o) {
		if info.Err != nil {
			return list, info.Err
		}
		if info.Key > o.StartAfter { // A server may ignore the parameter.
			cold := !slices.Contains(warmClasses, strings.ToUpper(info.StorageClass))
			list = append(list, Object{info.Key, info.Size, info.LastModified, cold})
		}
	}
	return list, ctx.Err() // the library ends a listing silently then
}

// Remove deletes an object. One that does not exist is no error.
func (c *Client) Remove(ctx context.Context, bucket, name string) error {
	err := c.repeat(ctx, func() error { return c.core.RemoveObject(ctx, bucket, name, minio.RemoveObjectOptions{}) })
	if NoObject(err) {
		return nil
	}
	return err
}

// RemoveParts aborts the unfinished uploads of an object. A server that cannot list uploads, or
// forbids it, is no error: asking again would not help.
func (c *Client) RemoveParts(ctx context.Context, bucket, name string) error {
	err := c.repeat(ctx, func() error { return c.core.RemoveIncompleteUpload(ctx, bucket, name) })
	if err != nil && transient(err) {
		return err
	}
	return nil
}
