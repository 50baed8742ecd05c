package s3client

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	pauseMax = 30 * time.Second
	// unreachedAttempts bounds the attempts at a server that has never taken a connection. It may
	// not exist.
	unreachedAttempts = 4
)

// What minio-go's retry.go repeats. A test compares the lists with the library's behaviour.
var (
	transientStatuses = []int{408, 429, 499, 500, 502, 503, 504, 520}
	transientCodes    = []string{
		"RequestError", "RequestTimeout", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
		"InternalError", "ExpiredToken", "ExpiredTokenException", "SlowDown", "SlowDownWrite", "SlowDownRead",
	}
	expiredCodes = []string{"ExpiredToken", "ExpiredTokenException"}
	regionCodes  = []string{minio.AuthorizationHeaderMalformed, minio.InvalidRegion, minio.AccessDenied}
)

// repeat calls send until it succeeds, fails for good, or has had its attempts.
func (c *Client) repeat(ctx context.Context, send func() error) error {
	for attempt := 1; ; attempt++ {
		err := send()
		if network, ok := errors.AsType[*net.OpError](err); !ok || network.Op != "dial" {
			c.reached.Store(true)
		}
		if err == nil {
			return nil
		}
		if slices.Contains(expiredCodes, code(err)) {
			c.credentials.Expire()
		}
		if !c.worthRepeating(err, attempt) || !c.pause(ctx, attempt) {
			return c.keys.explain(err)
		}
	}
}

func (c *Client) worthRepeating(err error, attempt int) bool {
	if attempt >= c.options.Attempts || attempt >= unreachedAttempts && !c.reached.Load() {
		return false
	}
	// The library has noted the region that the response names, and signs for it from now on. Other
	// failures may have come before, but a real refusal names the region too.
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	if c.options.Region == "" && answer.Region != "" && slices.Contains(regionCodes, answer.Code) {
		return attempt == 1 || answer.Code != minio.AccessDenied && attempt < unreachedAttempts
	}
	return transient(err)
}

// pause waits before another attempt, and reports whether ctx still wants one.
func (c *Client) pause(ctx context.Context, failed int) bool {
	mean := min(c.options.Pause<<min(failed-1, 8), pauseMax)
	jitter := mean / 5 // Requests that were throttled together must not return together.
	return sleep.For(ctx, mean-jitter+rand.N(2*jitter+1))
}

// transient reports whether the same request may succeed later.
func transient(err error) bool {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	answer, ok := errors.AsType[minio.ErrorResponse](err)
	// An upload that cannot be completed is answered 200, with an error in the body.
	return !ok || answer.StatusCode < http.StatusMultipleChoices ||
		slices.Contains(transientStatuses, answer.StatusCode) || slices.Contains(transientCodes, answer.Code)
}

// code returns S3's name for an error, or "".
func code(err error) string {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	return answer.Code
}
