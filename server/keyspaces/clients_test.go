package keyspaces

import (
	"bufio"
	"bytes"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
)

// The connections are pipes that claim an address. The Service has no term, so a client that
// is let in waits for one.
func TestProtectedMode(t *testing.T) {
	gate, err := auth.Open("", auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from      string
		protected bool
		answer    string
	}{
		{"192.0.2.1:1", true, "-DENIED"}, {"192.0.2.1:1", false, "-TRYAGAIN"},
		{"[::ffff:127.0.0.1]:1", true, "-TRYAGAIN"}, {"[::1]:1", true, "-TRYAGAIN"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Service{options: Options{Redis: config.Redis{ProtectedMode: c.protected}, Gate: gate}}
			client, server := net.Pipe()
			defer closeWith(t.Context(), client)()
			go s.serveClient(t.Context(), relayedConn{server, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.from))})
			if line, err := bufio.NewReader(client).ReadString('\n'); !strings.HasPrefix(line, c.answer) {
				t.Errorf("%+v: %q, %v", c, line, err)
			}
		})
	}
}

func FuzzGreeting(f *testing.F) {
	f.Add([]byte("\x01\x0b127.0.0.1:9PING"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		if _, _, err := readGreeting(r); err == nil && r.Len() != len(data)-2-int(data[1]) {
			t.Fatalf("%d bytes are left for the client's commands", r.Len())
		}
	})
}
