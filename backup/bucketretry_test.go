package backup

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"
)

// brokenLine stands before the server at endpoint and breaks off the answers and the
// requests that broken picks, half way.
func brokenLine(t *testing.T, endpoint string, broken func(*http.Request) bool) string {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: endpoint})
	line := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !broken(r) {
			proxy.ServeHTTP(w, r)
			return
		}
		whole := httptest.NewRecorder()
		proxy.ServeHTTP(whole, r)
		for name, values := range whole.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	line.Config.ErrorLog = nil
	t.Cleanup(line.Close)
	return line.Listener.Addr().String()
}

// TestBucketBehindABadLine breaks off every second answer: lists, downloads, and what
// is said of uploads. Backup and restore come to their end.
func TestBucketBehindABadLine(t *testing.T) {
	var requests, breaks atomic.Int64
	endpoint := brokenLine(t, bucketServer(t, func(*http.Request) int { return 0 }), func(r *http.Request) bool {
		if requests.Add(1)%2 == 1 {
			breaks.Add(1)
			return true
		}
		return false
	})
	bucket := openPatientBucket(t, endpoint, 8)
	save(t, folderOf(monday), bucket, taken)
	got, _ := restoreInto(t, bucket, Latest)
	equal(t, got, monday)
	if breaks.Load() < 5 {
		t.Errorf("only %d of %d answers broke off", breaks.Load(), requests.Load())
	}
}

// TestDownloadGoesOnWhereItBroke asks for the rest of an object, not for all of it.
func TestDownloadGoesOnWhereItBroke(t *testing.T) {
	server := bucketServer(t, func(*http.Request) int { return 0 })
	content := bytes.Repeat([]byte("0123456789abcdef"), 1<<14)
	if err := openBucket(t, server).Put(t.Context(), "objects/large", bytes.NewReader(content), int64(len(content))); err != nil {
		t.Fatal(err)
	}
	var ranges []string
	bucket := openPatientBucket(t, brokenLine(t, server, func(r *http.Request) bool {
		ranges = append(ranges, r.Header.Get("Range"))
		return len(ranges) <= 2
	}), 3)
	in, err := bucket.Get(t.Context(), "objects/large")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	got, err := io.ReadAll(in)
	if err != nil || !bytes.Equal(got, content) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	if want := []string{"", "bytes=131072-", "bytes=196608-"}; len(ranges) != 3 || ranges[1] != want[1] || ranges[2] != want[2] {
		t.Errorf("asked for %q, want %q", ranges, want)
	}
}

func TestAttemptsAreBounded(t *testing.T) {
	var down atomic.Bool
	var requests atomic.Int64
	bucket := openPatientBucket(t, bucketServer(t, func(*http.Request) int {
		requests.Add(1)
		if down.Load() {
			return http.StatusServiceUnavailable
		}
		return 0
	}), 4)
	save(t, fstest.MapFS{"a": {Data: []byte("a")}}, bucket, taken)
	down.Store(true)
	requests.Store(0)
	if _, err := bucket.List(t.Context(), ""); err == nil || requests.Load() != 4 {
		t.Errorf("%d requests, %v", requests.Load(), err)
	}
	// With all attempts this would take minutes.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := openPatientBucket(t, "127.0.0.1:1", 10_000).List(ctx, ""); err == nil || ctx.Err() != nil {
		t.Errorf("nobody listens: %v, %v", err, ctx.Err())
	}
}
