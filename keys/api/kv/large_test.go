package kv

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

const (
	mib      = 1 << 20
	filePath = "/kv/v1/files/a"
)

// largeDoor has the keyspace files, for values of up to 4 MiB.
type largeDoor struct {
	*fixture
	store kv.Store
	blobs *blob.Store
}

func openLargeDoor(t *testing.T, options Options) *largeDoor {
	t.Helper()
	d := &largeDoor{store: memkv.New(memkv.Options{})}
	d.blobs = blob.New(d.store, blob.Options{Head: record.Head})
	options.Transactions = txn.New(d.store, nil, txn.Options{})
	t.Cleanup(options.Transactions.Close)
	options.Policies = policy.NewCatalog(options.Transactions, nil)
	options.Retire, options.Large = d.blobs.Retire, NewLargeValues(d.blobs, options.Memory, time.Minute, time.Minute)
	d.fixture = open(t, doorOptions{store: options.Transactions.Rows(), options: options, stream: true})
	d.declare("files", policy.Policy{ValueMax: 4 * mib})
	return d
}

func (d *largeDoor) declare(name string, p policy.Policy) {
	d.t.Helper()
	p, err := p.Complete(name)
	if err == nil {
		_, err = d.handler.records.Declare(d.t.Context(), record.NewKeyspace([]byte(name)), p)
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// wantChunks collects, and counts the chunks and marks of large values.
func (d *largeDoor) wantChunks(want int) {
	d.t.Helper()
	if err := d.blobs.Collect(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	found := map[string]bool{}
	err := kv.Walk(d.store, []byte("Br"), []byte("C"), nil, func(key, _ []byte) bool {
		found[string(key[:len(key)-1])] = true // the last byte tells the rows of a chunk apart
		return true
	})
	if err != nil || len(found) != want {
		d.t.Fatalf("%d chunks and marks, want %d: %v", len(found), want, err)
	}
}

func TestChunksOfADamagedKeyGoWithIt(t *testing.T) {
	d := openLargeDoor(t, Options{})
	value := strings.Repeat("v", mib+1)
	for _, path := range []string{filePath, "/kv/v1/files/live"} {
		d.finish(d.begin("PUT", path, fmt.Sprintf("Content-Length: %d\r\n\r\n", len(value))), value, http.StatusCreated)
	}
	d.wantChunks(4)
	row := record.NewKeyspace([]byte("files")).Row([]byte("a"))
	stored, err := d.store.Get(row)
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	b.Set(row, stored[:len(stored)-1])
	if err := d.store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	d.finish(d.begin("PUT", filePath, "Content-Length: 5\r\n\r\n"), "small", http.StatusNoContent)
	d.wantChunks(4)
	d.wantChunks(2)
}

// begin sends the start of a request and leaves the connection to the caller.
func (d *largeDoor) begin(method, path, rest string) net.Conn {
	d.t.Helper()
	conn, err := d.dial()
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = conn.Close() })
	if _, err := fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: varve\r\n%s", method, path, rest); err != nil {
		d.t.Fatal(err)
	}
	return conn
}

func (d *largeDoor) finish(conn net.Conn, rest string, status int) *http.Response {
	d.t.Helper()
	if _, err := io.WriteString(conn, rest); err != nil {
		d.t.Fatal(err)
	}
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || r.StatusCode != status {
		d.t.Fatalf("got %+v, %v; want %d", r, err, status)
	}
	return r
}

func (d *largeDoor) putChunked(value string, status int) {
	d.t.Helper()
	conn := d.begin("PUT", filePath, "Transfer-Encoding: chunked\r\n\r\n")
	d.finish(conn, fmt.Sprintf("1\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n", value[:1], len(value)-1, value[1:]), status)
}

// letters differ by seed, and end with no line feed.
func letters(seed byte, size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // it never fails
	b[size-1] = 'z'
	return string(b)
}

func wantHeaders(t *testing.T, r *fasthttp.Response, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := string(r.Header.Peek(pairs[i])); got != pairs[i+1] {
			t.Errorf("%s is %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

// TestAnySizeAnswersAlike asks the same of a small and of a large value.
func TestAnySizeAnswersAlike(t *testing.T) {
	for size, chunks := range map[int]int{1000: 0, mib + 1000: 2} {
		d := openLargeDoor(t, Options{})
		value := letters(1, size)
		tag := etag(d.want(201, "", "PUT", filePath+"?ttl=1h", value, "Content-Type: text/html", "If-None-Match: *"))
		d.wantChunks(chunks)
		for method, body := range map[string]string{"GET": value, "HEAD": ""} {
			wantHeaders(t, d.want(200, body, method, filePath, ""), "ETag", tag, "Content-Length", fmt.Sprint(size), "Content-Type", "text/html",
				"Content-Security-Policy", "sandbox", "Accept-Ranges", "bytes", "Varve-Expires", "2023-11-14T23:13:20.000Z")
		}
		d.want(304, "", "GET", filePath, "", "If-None-Match: "+tag)
		d.want(412, "*", "GET", filePath, "", `If-Match: "other"`)
		part := d.want(206, value[500:], "GET", filePath, "", "Range: bytes=500-", "If-Range: "+tag)
		wantHeaders(t, part, "Content-Range", fmt.Sprintf("bytes 500-%d/%d", size-1, size), "Content-Type", "text/html", "ETag", tag)
		d.want(206, value[size-3:], "GET", filePath, "", "Range: bytes=-3")
		d.want(200, value, "GET", filePath, "", "Range: bytes=0-0", `If-Range: "other"`)
		wantHeaders(t, d.want(416, "*", "GET", filePath, "", fmt.Sprintf("Range: bytes=%d-", size)), "Content-Range", fmt.Sprint("bytes */", size))

		d.want(412, "*", "PUT", filePath, value, "If-None-Match: *")
		d.want(415, "*", "PUT", filePath, value, "Content-Encoding: gzip")
		d.want(400, "*", "PUT", filePath, value, "Content-Type: "+strings.Repeat("x", 256))
		next := etag(d.want(204, "", "PUT", filePath+"?ttl=1s", value, "If-Match: "+tag, "Content-Type: application/x-www-form-urlencoded"))
		wantHeaders(t, d.want(200, "", "HEAD", filePath, ""), "ETag", next, "Content-Type", untyped, "Content-Security-Policy", "")
		d.wantChunks(chunks)
		d.advance(time.Second)
		d.want(404, "*", "GET", filePath, "")
		if _, err := d.handler.SweepDue(t.Context(), d.handler.options.Now(), 10); err != nil {
			t.Fatal(err)
		}
		d.wantChunks(0)
	}
}

func TestLargeValueLimits(t *testing.T) {
	d := openLargeDoor(t, Options{ValueBytesMax: 2 * mib})
	value := letters(1, 4*mib+1)
	d.want(413, "*", "PUT", "/kv/v1/undeclared/a", value[:2*mib+1])
	d.want(201, "", "PUT", "/kv/v1/undeclared/a", value[:mib+1]+"z", "Content-Type: text/html")
	wantHeaders(t, d.want(200, value[:mib+1]+"z", "GET", "/kv/v1/undeclared/a", "", "Range: bytes=0-0"), "Content-Type", untyped)
	d.declare("plain", policy.Policy{})
	d.want(413, "*", "PUT", "/kv/v1/plain/a", value[:2*mib+1])
	d.want(413, "*", "PUT", filePath, value)
	d.putChunked(value, 413)
	d.wantChunks(0)
	d.putChunked(value[1:], 201)
	d.want(200, value[1:], "GET", filePath, "")
	d.wantChunks(4)
	tag := etag(d.want(200, "", "HEAD", filePath, ""))
	d.want(200, fmt.Sprintf(`{"rows":[{"key":"a","size":4194304,"etag":%q}]}`, tag), "GET", "/kv/v1/files", "")
	d.putChunked(value[3*mib+1:], 204)
	d.want(200, value[3*mib+1:], "GET", filePath, "")
	d.wantChunks(0)
}

// halfWay begins an upload of 3 MiB, and returns when its first chunk is stored.
func (d *largeDoor) halfWay(headers string) (conn net.Conn, rest string) {
	d.t.Helper()
	value := letters(9, 3*mib)
	conn = d.begin("PUT", filePath, fmt.Sprintf("%sContent-Length: %d\r\n\r\n", headers, len(value)))
	for at := 0; at < 2*mib; at += 64 << 10 { // the connection buffers only a few writes
		if _, err := io.WriteString(conn, value[at:][:64<<10]); err != nil {
			d.t.Fatal(err)
		}
	}
	return conn, value[2*mib:]
}

func TestUploadsThatDoNotCommit(t *testing.T) {
	d := openLargeDoor(t, Options{})
	tag := etag(d.want(201, "", "PUT", filePath, "old"))
	conn, rest := d.halfWay("If-Match: " + tag + "\r\n")
	d.want(200, "old", "GET", filePath, "")
	d.want(204, "", "PUT", filePath, "new")
	d.finish(conn, rest, 412)
	d.want(200, "new", "GET", filePath, "")
	d.wantChunks(0)

	conn, rest = d.halfWay("")
	if err := d.handler.records.Drop(t.Context(), record.NewKeyspace([]byte("files"))); err != nil {
		t.Fatal(err)
	}
	d.finish(conn, rest, 409)
	d.wantChunks(0)
}

func TestDownloadKeepsItsValue(t *testing.T) {
	d := openLargeDoor(t, Options{})
	value := letters(1, 3*mib)
	d.want(201, "", "PUT", filePath, value)
	r := d.finish(d.begin("GET", filePath, ""), "\r\n", 200)
	d.want(204, "", "DELETE", filePath, "")
	d.wantChunks(0)
	if got, err := io.ReadAll(r.Body); err != nil || string(got) != value {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// getter is a record.Cache that keeps nothing, and reads by a function.
type getter func(row []byte) ([]byte, error)

func (g getter) Get(row []byte) ([]byte, error)                     { return g(row) }
func (getter) Peek([]byte) ([]byte, bool)                           { return nil, false }
func (getter) Apply(s kv.Store, b *kv.Batch, d kv.Durability) error { return s.Apply(b, d) }

// TestValueReplacedWhileItIsOpened replaces the value between the read of its head and its snapshot.
func TestValueReplacedWhileItIsOpened(t *testing.T) {
	var d *largeDoor
	var between atomic.Pointer[func()]
	d = openLargeDoor(t, Options{Cache: getter(func(row []byte) ([]byte, error) {
		stored, err := d.store.Get(row)
		if act := between.Swap(nil); act != nil {
			(*act)()
		}
		return stored, err
	})})
	for _, next := range []string{letters(2, mib+2), "small", ""} {
		d.want(201, "", "PUT", filePath+"?ttl=1h", letters(1, mib+1))
		var tag string
		var done sync.WaitGroup
		done.Add(1)
		between.Store(new(func() {
			defer done.Done()
			tag = etag(d.send(map[bool]string{true: "DELETE", false: "PUT"}[next == ""], filePath, next))
		}))
		r := d.send("GET", filePath, "")
		done.Wait()
		if next == "" && r.StatusCode() != 404 || next != "" && string(r.Body()) != next {
			t.Errorf("status %d with %d bytes, want the %d new ones", r.StatusCode(), len(r.Body()), len(next))
		}
		wantHeaders(t, r, "ETag", tag, "Varve-Expires", "")
		d.want(204, "", "DELETE", filePath, "")
	}
}

func TestDamagedLargeValue(t *testing.T) {
	d := openLargeDoor(t, Options{})
	value := letters(1, 2*mib)
	d.want(201, "", "PUT", filePath, value)
	var b kv.Batch
	err := kv.Walk(d.store, []byte("B"), []byte("C"), nil, func(key, piece []byte) bool {
		b.Reset()
		b.Set([]byte(string(key)), []byte(letters(2, len(piece))))
		return true
	})
	if err != nil || d.store.Apply(&b, kv.Sync) != nil {
		t.Fatal(err)
	}
	d.want(500, "*", "GET", filePath, "", "Range: bytes=-1")
	got, err := io.ReadAll(d.finish(d.begin("GET", filePath, ""), "\r\n", 200).Body)
	if err == nil || !strings.HasPrefix(value[:mib], string(got)) {
		t.Errorf("a download over damage: %d bytes, %v", len(got), err)
	}
}

func TestTransfersLeaveMemoryToOthers(t *testing.T) {
	budget := memory.New(2*(uploadBytes+downloadBytes)-1, memory.Options{})
	d := openLargeDoor(t, Options{Memory: budget})
	d.want(201, "", "PUT", "/kv/v1/files/b", letters(1, mib+1))
	conn, rest := d.halfWay("")
	wantHeaders(t, d.want(503, "*", "GET", "/kv/v1/files/b", ""), "Retry-After", "5")
	d.want(201, "", "PUT", "/kv/v1/files/small", letters(1, mib))
	d.finish(conn, rest, 201)
	d.want(200, letters(1, mib+1), "GET", "/kv/v1/files/b", "")
}

func TestRanges(t *testing.T) {
	const whole, outside = "0+10", "outside"
	for text, want := range map[string]string{
		"bytes=0-0": "0+1", "bytes=2-5": "2+4", "bytes=9-": "9+1", "bytes=-4": "6+4", "bytes=-11": "0+10", "bytes=5-9223372036854775807": "5+5",
		"bytes=10-": outside, "bytes=-0": outside, "bytes=-": outside, "bytes=3-2": outside, "bytes=--1": outside,
		"": whole, "bytes=0-1,4-5": whole, "lines=0-1": whole,
	} {
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.Set("Range", text)
		s, err := wantedSpan(&ctx, 10, "")
		got := fmt.Sprintf("%d+%d", s.offset, s.length)
		if err != nil {
			got = outside
		}
		if got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
