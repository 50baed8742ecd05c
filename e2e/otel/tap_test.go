//go:build e2e && linux

package otel

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// tap stands between the senders and a server, and keeps their OTLP requests. A path begins with the sender's name.
type tap struct {
	t      *testing.T
	server *httptest.Server
	next   http.Handler

	mu       sync.Mutex
	requests []recorded.Request
}

func newTap(t *testing.T, next http.Handler) *tap {
	p := &tap{t: t, next: next}
	p.server = httptest.NewServer(p)
	t.Cleanup(p.server.Close)
	return p
}

func (p *tap) url(sender string) string { return p.server.URL + "/" + sender }

func (p *tap) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	sender, path, _ := strings.Cut(r.URL.Path[1:], "/")
	r.URL.Path = "/" + path
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	if r.URL.Path == recorded.Path {
		p.keep(sender, body, r.Header.Get("Content-Encoding"))
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.next.ServeHTTP(w, r)
}

func (p *tap) keep(sender string, body []byte, encoding string) {
	body, err := decompress(encoding, body)
	if err != nil {
		p.t.Errorf("inflate a request of %s: %v", sender, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = append(p.requests, recorded.NewRequest(sender, recorded.OTLP, body))
}

// sent returns the requests so far, retries included.
func (p *tap) sent() []recorded.Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.requests)
}
