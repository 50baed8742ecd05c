package s3client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

var errStalled = errors.New("the S3 server has stalled")

// slowFor is how long a server counts as slow after a stall or a late response.
const slowFor = time.Minute

// timed ends a request when the server takes or sends nothing for a while. The time that the
// reader of a response takes does not count.
type timed struct {
	next                 http.RoundTripper
	timeout, slowTimeout time.Duration
	sent                 func(*http.Request) // may be nil
	// wasSlow spares each request to a slow server a first attempt that is bound to fail.
	wasSlow atomic.Pointer[time.Time]
}

// RoundTrip implements http.RoundTripper.
func (t *timed) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.sent != nil {
		t.sent(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	w := &watch{timeout: t.timeout, sending: true}
	if at := t.wasSlow.Load(); at != nil && time.Since(*at) < slowFor {
		w.timeout = max(t.timeout, t.slowTimeout)
	}
	began := time.Now()
	w.timer = time.AfterFunc(w.timeout, func() {
		t.wasSlow.Store(new(time.Now()))
		cancel(fmt.Errorf("%w for %s", errStalled, w.timeout))
	})
	r = r.WithContext(ctx)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = sentBody{r.Body, w}
	}
	response, err := t.next.RoundTrip(r)
	w.answered()
	if err != nil {
		cancel(nil)
		return nil, err
	}
	if time.Since(began) > t.timeout {
		t.wasSlow.Store(new(time.Now()))
	}
	response.Body = receivedBody{response.Body, w, cancel}
	return response, nil
}

// watch is the timer of one request.
type watch struct {
	timer   *time.Timer
	timeout time.Duration

	mu      sync.Mutex
	sending bool // the transport may read the request's body after the response has come
}

func (w *watch) answered() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending = false
	w.timer.Stop()
}

type sentBody struct {
	io.ReadCloser
	watch *watch
}

// Read implements io.Reader. It is called once the server has taken the bytes before.
func (b sentBody) Read(p []byte) (int, error) {
	b.watch.mu.Lock()
	if b.watch.sending {
		b.watch.timer.Reset(b.watch.timeout)
	}
	b.watch.mu.Unlock()
	return b.ReadCloser.Read(p)
}

type receivedBody struct {
	body   io.ReadCloser
	watch  *watch
	cancel context.CancelCauseFunc
}

// Read implements io.Reader.
func (b receivedBody) Read(p []byte) (int, error) {
	b.watch.timer.Reset(b.watch.timeout)
	defer b.watch.timer.Stop()
	return b.body.Read(p)
}

// Close implements io.Closer.
func (b receivedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
