package server

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

// TestExportHasNoDeadline takes an export slowly, but steadily, for longer than the answer
// to another request may take.
//
//test:unraced
func TestExportHasNoDeadline(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.HTTP.WriteTimeout = time.Second })
	const series, samples = 80, 10_000
	var lines bytes.Buffer
	for i := range series {
		fmt.Fprintf(&lines, `{"metric":{"__name__":"a","i":"%d"},"values":[1`, i)
		for j := 1; j < samples; j++ {
			fmt.Fprintf(&lines, ",%d", j)
		}
		fmt.Fprintf(&lines, `],"timestamps":[%d`, noon.UnixMilli())
		for j := 1; j < samples; j++ {
			fmt.Fprintf(&lines, ",%d", noon.UnixMilli()-int64(j))
		}
		lines.WriteString("]}\n")
	}
	n.do("POST", "/api/v1/import", lines.String()).want(t, "import", 204, "")
	client := http.Client{Transport: &http.Transport{DisableCompression: true, Dial: func(network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		if err == nil {
			err = conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		}
		return conn, err
	}}}
	reply, err := client.Get(n.url("/api/v1/export?match[]=a"))
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	got := 0
	for {
		taken, err := io.CopyN(io.Discard, reply.Body, 256<<10)
		got += int(taken)
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatalf("after %d of some %d bytes: %v", got, lines.Len(), err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	if got < lines.Len()*9/10 {
		t.Errorf("got %d of some %d bytes", got, lines.Len())
	}
}
