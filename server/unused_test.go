package server

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

// TestUnusedConnectionsEndWithoutAnAnswer opens connections as browsers do before they
// need one: they would take what comes unasked for the answer to their next request.
func TestUnusedConnectionsEndWithoutAnAnswer(t *testing.T) {
	n := openNode(t, func(c *config.Config, _ *Options) { c.HTTP.ReadHeaderTimeout = 100 * time.Millisecond }, fakeParts()).serve().awaitReady()
	for sent, want := range map[string]string{"": "", "GET /-/healthy HT": "HTTP/1.1 503 "} {
		// On a slow machine the timeout may pass before the bytes are sent.
		await(t, func() bool {
			conn, err := net.Dial("tcp", n.Address())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := conn.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(conn, sent) // The read tells of a closed connection.
			got, err := io.ReadAll(conn)
			if sent != "" && len(got) == 0 {
				return false
			}
			if err != nil || !strings.HasPrefix(string(got), want) || want == "" && len(got) > 0 {
				t.Errorf("after %q came %q (%v), want %q", sent, got, err, want)
			}
			return true
		})
	}
}
