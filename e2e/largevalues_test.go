//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/seeds"
)

const (
	mebibyte  = 1 << 20
	largePath = "/kv/v1/files/film"
	// transferMemoryMax is how much more a server may have resident for a value of any size.
	transferMemoryMax = 64_000_000
)

// largeValue is bytes that do not compress, and that are made as they are read.
type largeValue struct {
	seed byte
	size int64
}

// reader repeats a random block whose size is no multiple of a chunk's.
func (v largeValue) reader() io.Reader {
	block := make([]byte, 2*mebibyte+4099)
	_, _ = rand.NewChaCha8([32]byte{v.seed}).Read(block) // it never fails
	return io.NewSectionReader(repeatedBlock(block), 0, v.size)
}

type repeatedBlock []byte

func (b repeatedBlock) ReadAt(p []byte, offset int64) (n int, _ error) {
	for n < len(p) {
		n += copy(p[n:], b[(offset+int64(n))%int64(len(b)):])
	}
	return n, nil
}

// transferClient has no deadline, as a transfer takes as long as its value is large.
var transferClient = &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: patience}}

func (n *node) declareFiles(policy string) {
	n.t.Helper()
	r, err := send(http.MethodPut, n.url+"/kv/spaces/files", "application/json", []byte(policy))
	if err != nil {
		n.t.Fatal(err)
	}
	r.want(n.t, "declare", http.StatusCreated)
}

// upload sends a value, with its length or chunked.
func (n *node) upload(v largeValue, chunked bool) {
	n.t.Helper()
	request, err := http.NewRequest(http.MethodPut, n.url+largePath, v.reader())
	if err != nil {
		n.t.Fatal(err)
	}
	if !chunked {
		request.ContentLength = v.size
	}
	response, err := transferClient.Do(request)
	if err != nil {
		n.t.Fatalf("upload: %v", err)
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode/100 != 2 {
		n.t.Fatalf("upload: status %d: %s", response.StatusCode, text)
	}
}

func (n *node) wantLarge(v largeValue) {
	n.t.Helper()
	response, err := transferClient.Get(n.url + largePath)
	if err != nil {
		n.t.Fatalf("download: %v", err)
	}
	defer response.Body.Close()
	got, want := xxh3.New(), xxh3.New()
	size, err := io.Copy(got, response.Body)
	_, _ = io.Copy(want, v.reader()) // it never fails
	if err != nil || got.Sum64() != want.Sum64() {
		n.t.Fatalf("download: status %d, %d bytes, %v; want value %d of %d bytes", response.StatusCode, size, err, v.seed, v.size)
	}
}

// beginTransfer sends a request's headers. The caller goes on with the connection.
func (n *node) beginTransfer(method, headers string) net.Conn {
	n.t.Helper()
	conn, err := net.Dial("tcp", n.HTTP)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close() })
	if _, err := fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n", method, largePath, headers); err != nil {
		n.t.Fatal(err)
	}
	return conn
}

// uploadHalf sends the first half of a value.
func (n *node) uploadHalf(v largeValue) net.Conn {
	n.t.Helper()
	conn := n.beginTransfer(http.MethodPut, fmt.Sprintf("Content-Length: %d\r\n", v.size))
	if _, err := io.CopyN(conn, v.reader(), v.size/2); err != nil {
		n.t.Fatalf("upload: %v", err)
	}
	return conn
}

func readAnswer(t testing.TB, conn net.Conn, status int) *http.Response {
	t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != status {
		t.Fatalf("answer: %+v, %v; want status %d", response, err, status)
	}
	return response
}

func (n *node) blobMetric(name string) float64 {
	n.t.Helper()
	_, rest, _ := strings.Cut(string(n.get("/metrics").body), "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		n.t.Fatalf("metric %s: %v", name, err)
	}
	return value
}

// roundTrip sends a value in and out, and bounds how much the server's peak memory grows.
func (n *node) roundTrip(v largeValue, chunked bool) {
	n.t.Helper()
	before, began := peakMemory(n.t, n.Pid()), time.Now()
	n.upload(v, chunked)
	in, uploaded := peakMemory(n.t, n.Pid())-before, time.Now()
	n.wantLarge(v)
	more := peakMemory(n.t, n.Pid()) - before
	n.t.Logf("%d MiB: in %v, out %v; resident %d MB, then %d MB more after the upload and %d MB more after the download",
		v.size/mebibyte, uploaded.Sub(began), time.Since(uploaded), before/1e6, in/1e6, more/1e6)
	if more >= transferMemoryMax {
		n.t.Errorf("the server took %d more bytes of memory, the limit is %d", more, transferMemoryMax)
	}
}

func largeSize(t testing.TB, mebibytes int) int64 {
	return int64(seeds.Count(t, "E2E_VALUE_MIB", mebibytes, 1024)) * mebibyte
}

func TestLargeValueSurvivesKill(t *testing.T) {
	n := newNode(t, "--storage.memory=2GiB", "--http.shutdown-timeout=100ms") // the cache could hold the value
	n.declareFiles(`{"value_max":"5GiB"}`)
	old := largeValue{1, largeSize(t, 160)}
	n.roundTrip(old, false)

	n.uploadHalf(largeValue{2, old.size})
	wait(t, "a table of the upload is stored", func() bool {
		return n.blobMetric("varve_kv_disk_bytes") > float64(old.size+min(old.size/4, 60*mebibyte))
	})
	n.Kill()
	n.restart()
	n.wantLarge(old)
	wait(t, "the space of the unfinished upload is free", func() bool {
		return n.blobMetric("varve_blob_abandoned_uploads_total") == 1 && n.blobMetric("varve_kv_disk_bytes") < float64(old.size+40*mebibyte)
	})

	stalled := readAnswer(t, n.beginTransfer(http.MethodGet, ""), http.StatusOK)
	defer stalled.Body.Close()
	n.stopGracefully()
}

// TestTransfersOutlastTimeouts takes longer than the timeouts for the whole of a value, and
// less for each MiB.
func TestTransfersOutlastTimeouts(t *testing.T) {
	const timeout, steps = 2 * time.Second, 10
	n := newNode(t, "--http.read-timeout="+timeout.String(), "--http.write-timeout="+timeout.String())
	n.declareFiles(`{"value_max":"1GiB"}`)
	v := largeValue{1, 40 * mebibyte} // more than the sockets buffer
	n.upload(v, false)
	download := readAnswer(t, n.beginTransfer(http.MethodGet, ""), http.StatusOK)
	defer download.Body.Close()
	body, conn := v.reader(), n.beginTransfer(http.MethodPut, fmt.Sprintf("Content-Length: %d\r\n", v.size))
	for step := range steps {
		time.Sleep(timeout * 3 / 2 / steps)
		if _, err := io.CopyN(conn, body, v.size/steps); err != nil {
			t.Fatalf("upload, step %d: %v", step, err)
		}
		if _, err := io.CopyN(io.Discard, download.Body, v.size/steps); err != nil {
			t.Fatalf("download, step %d: %v", step, err)
		}
	}
	readAnswer(t, conn, http.StatusNoContent).Body.Close()
}

func TestLargeValueInS3(t *testing.T) {
	backend := s3mem.New()
	if err := backend.CreateBucket("films"); err != nil {
		t.Fatal(err)
	}
	s3 := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(s3.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	n := newNode(t, "--kv.s3.endpoint="+s3.Listener.Addr().String(), "--kv.s3.insecure", "--kv.s3.path-style", "--kv.s3.keep-deleted=1s")
	n.declareFiles(`{"value_max":"5GiB","external":"s3://films/all","external_above":"2MiB"}`)
	old := largeValue{1, largeSize(t, 24)}
	n.roundTrip(old, true)

	unfinished := func() bool {
		return strings.Contains(string(endpoint{t, s3.URL}.get("/films?uploads").body), "<Upload>")
	}
	n.uploadHalf(largeValue{2, old.size})
	wait(t, "parts are in the bucket", unfinished)
	n.Kill()
	n.restart()
	n.wantLarge(old)
	n.upload(largeValue{3, 2 * mebibyte}, false)
	wait(t, "the bucket is empty", func() bool {
		list, err := backend.ListBucket("films", nil, gofakes3.ListBucketPage{})
		return err == nil && len(list.Contents) == 0 && !unfinished()
	})
	n.wantLarge(largeValue{3, 2 * mebibyte})
}

func TestLargeValueInCluster(t *testing.T) {
	c := startCluster(t)
	leader := c.leader("keyspaces")
	follower := c.other(leader)
	follower.declareFiles(`{"value_max":"2GiB"}`)
	for _, v := range []largeValue{{1, 1000}, {2, 3 * mebibyte}} {
		follower.upload(v, true)
		leader.wantLarge(v)
	}
	old, before := largeValue{3, largeSize(t, 12)}, map[*node]int64{}
	for _, n := range c.nodes {
		before[n] = peakMemory(t, n.Pid())
	}
	follower.upload(old, false)
	for _, n := range c.nodes {
		n.wantLarge(old)
		t.Logf("%d MiB: %d MB more resident", old.size/mebibyte, (peakMemory(t, n.Pid())-before[n])/1e6)
	}
	for status, headers := range map[int]string{
		http.StatusRequestEntityTooLarge: "Content-Length: 3000000000\r\n",
		http.StatusPreconditionFailed:    "Content-Length: 1000000000\r\nIf-None-Match: *\r\n",
	} {
		conn := follower.beginTransfer(http.MethodPut, headers)
		go func() { _, _ = io.Copy(conn, largeValue{4, 1e9}.reader()) }() // it ends with the connection
		readAnswer(t, conn, status).Body.Close()
	}

	commits := follower.blobMetric("varve_kv_commit_bytes_total")
	follower.uploadHalf(largeValue{5, old.size})
	wait(t, "chunks are replicated", func() bool { return follower.blobMetric("varve_kv_commit_bytes_total") > commits+4*mebibyte })
	leader.Kill()
	wait(t, "the next leader removes the upload", func() bool {
		removed := 0.0
		for _, n := range c.nodes {
			if n != leader {
				removed += n.blobMetric("varve_blob_abandoned_uploads_total")
			}
		}
		return removed == 1
	})
	follower.wantLarge(old)
}
