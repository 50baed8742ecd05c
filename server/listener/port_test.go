package listener

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/server/auth"
)

const tokens = "tokens: [{name: a, sha256: 2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b, scopes: [read, keys], tenants: [team-a]}]" // of "secret"

func openGate(t *testing.T, text string) *auth.Gate {
	path := filepath.Join(t.TempDir(), "web.yml")
	err := os.WriteFile(path, []byte(text), 0o600)
	gate, openErr := auth.Open(path, auth.Options{})
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	return gate
}

func TestProtectedModeAndTenants(t *testing.T) {
	here, there := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
	for _, c := range []struct {
		web           string
		protect, want bool
		remote        net.Addr
	}{{"{}", true, true, there}, {"{}", true, false, here}, {"{}", false, false, there}, {tokens, true, false, there}} {
		p := Port{options: Options{ProtectedMode: c.protect, Gate: openGate(t, c.web)}}
		if p.Protects(c.remote) != c.want {
			t.Errorf("%+v: the opposite", c)
		}
	}
	if _, err := auth.ForKeys(openGate(t, tokens).Login("a", "secret", AddrPort(here).Addr())); !errors.Is(err, auth.ErrTenant) {
		t.Errorf("a token of another tenant: %v", err)
	}
}

func TestLocalHosts(t *testing.T) {
	for want, hosts := range map[bool][]string{
		true:  {"localhost", "LocalHost:7480", "127.0.0.1", "127.0.0.1:7480", "127.1.2.3:80", "[::1]", "[::1]:7480", "[::ffff:127.0.0.1]:1"},
		false: {"", ":7480", "varve", "0.0.0.0:7480", "[::]:7480", "192.0.2.1", "localhost.example", "127.0.0.1.example:7480", "a.localhost"},
	} {
		for _, host := range hosts {
			if LocalHost(host) != want {
				t.Errorf("%q is local: %t", host, !want)
			}
		}
	}
}

func TestRelayKeepsWhatTheClientsNodeAsksFor(t *testing.T) {
	for want, c := range map[string]struct {
		web     string
		serving bool
	}{"it has no users": {tokens, true}, "it is not ready": {"{}", false}} {
		var leader sync.WaitGroup
		open := openGate(t, "{}")
		group := new(leadtest.Group).Follow("leader", func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			leader.Go(func() {
				if _, ok := TakeRelayed(far, open, c.serving); ok {
					t.Error("the leader took the client")
				}
			})
			return near, nil
		})
		relay := Relay{Gate: openGate(t, c.web), Group: group}
		client, _ := net.Pipe()
		if err := relay.Forward(t.Context(), client, group.View()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
		leader.Wait()
	}
}

func TestTheLeaderLearnsTheCertificateOfARelayedClient(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "alice"}, NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"alice"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	leaf, parseErr := x509.ParseCertificate(der)
	if err := errors.Join(err, parseErr); err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(leaf)
	settings := &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, ServerName: "alice", SessionTicketsDisabled: true,
		RootCAs: trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
	}
	var others sync.WaitGroup
	defer others.Wait()
	outside, inside := net.Pipe()
	others.Go(func() { _, _ = io.Copy(io.Discard, tls.Client(outside, settings)) })
	client := tls.Server(inside, settings)
	defer inside.Close()
	if err := client.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	gate := openGate(t, "{}")
	group := new(leadtest.Group).Follow("leader", func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		others.Go(func() {
			defer far.Close()
			taken, _ := TakeRelayed(far, gate, true)
			if got, _ := taken.(relayedConn); len(got.ConnectionState().VerifiedChains) != 1 || !got.chains[0][0].Equal(leaf) {
				t.Errorf("the leader got %+v", taken)
			}
		})
		return near, nil
	})
	relay := Relay{Gate: gate, Group: group, Certificates: true}
	if err := relay.Forward(t.Context(), client, group.View()); err != nil {
		t.Error(err)
	}
}

func TestAcceptClosesConnectionsAboveItsLimit(t *testing.T) {
	p, err := Open(t.Context(), Options{Listen: "127.0.0.1:0", Gate: openGate(t, "{}"), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		Accept(ctx, p.Listener(), 1, func(_ context.Context, conn net.Conn) {
			_, _ = conn.Write([]byte{1})
			_, _ = io.Copy(io.Discard, conn)
		})
	})
	for _, want := range []error{nil, io.EOF} {
		conn, err := net.Dial("tcp", p.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("read: %v, want %v", err, want)
		}
	}
}

func FuzzGreeting(f *testing.F) {
	f.Add([]byte("\x01\x0b127.0.0.1:9PING"))
	f.Add(appendChains(nil, [][]*x509.Certificate{{{Raw: []byte{0x30, 0}}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = readChains(bytes.NewReader(data)) // It must not panic.
		r := bytes.NewReader(data)
		if _, _, err := readGreeting(r); err == nil && r.Len() != len(data)-2-int(data[1]) {
			t.Fatalf("%d bytes are left for the client's commands", r.Len())
		}
	})
}

func TestOpenFilesLimitTheClients(t *testing.T) {
	for _, c := range []struct{ files, want int }{{0, 100}, {60, 10}, {6000, 100}} {
		var log bytes.Buffer
		p, err := Open(t.Context(), Options{
			Protocol: "Redis", Section: "redis", Listen: "127.0.0.1:0", Gate: openGate(t, "{}"), Log: slog.New(slog.NewTextHandler(&log, nil)),
			ClientsMax: 100, Files: c.files, FilesPerClient: 6,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		warned := strings.Contains(log.String(), `fewer Redis clients are served" files=60 clients=10 redis.max-clients=100`)
		if p.ClientsMax() != c.want || warned != (c.want < 100) {
			t.Errorf("%d files: %d clients, want %d; the log has %s", c.files, p.ClientsMax(), c.want, &log)
		}
	}
}
