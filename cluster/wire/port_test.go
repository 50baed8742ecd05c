package wire_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
)

// journal is a log that tests read.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(b)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func (j *journal) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func listen(t *testing.T, o wire.Options) *wire.Port {
	t.Helper()
	if o.Address == "" {
		o.Address = "127.0.0.1:0"
	}
	p, err := wire.Listen(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// answer serves one word to each connection of a protocol.
func answer(t *testing.T, p *wire.Port, protocol string) {
	l := p.Accept(protocol)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			io.WriteString(c, protocol)
			c.Close()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
}

func ask(p *wire.Port, address, protocol string) (string, error) {
	c, err := p.Dial(context.Background(), address, protocol)
	if err != nil {
		return "", err
	}
	defer c.Close()
	word, err := io.ReadAll(c)
	return string(word), err
}

func file(t *testing.T, content []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestOnePortServesAllProtocols(t *testing.T) {
	a, b := listen(t, wire.Options{}), listen(t, wire.Options{})
	answer(t, a, wire.ProtocolHTTP)
	answer(t, a, wire.ProtocolGossip)
	for _, protocol := range []string{wire.ProtocolHTTP, wire.ProtocolGossip} {
		if word, err := ask(b, a.Addr().String(), protocol); word != protocol || err != nil {
			t.Fatalf("%s answered %q, %v", protocol, word, err)
		}
	}
	if _, err := ask(b, a.Addr().String(), wire.ProtocolLog); err == nil || !strings.Contains(err.Error(), "does not accept such connections now") {
		t.Fatal(err)
	}
	if _, err := ask(a, b.Addr().String(), wire.ProtocolLog); err == nil {
		t.Fatal("a port without protocols took a connection")
	}
}

const secret = "correct horse battery staple"

func TestASecretIsTheSameHoweverItWasSaved(t *testing.T) {
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(secret + "\r\n")) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	with := func(content string) *wire.Port {
		return listen(t, wire.Options{Credentials: wire.Credentials{SecretFile: file(t, []byte(content))}})
	}
	first := with(secret)
	answer(t, first, wire.ProtocolHTTP)
	for _, saved := range []string{"\xef\xbb\xbf" + secret + "\r\n", "\n " + secret + "\n\n", string(wide)} {
		other := with(saved)
		if word, err := ask(other, first.Addr().String(), wire.ProtocolHTTP); word != wire.ProtocolHTTP || err != nil {
			t.Fatalf("%q: %q, %v", saved, word, err)
		}
		if !bytes.Equal(first.Key("x"), other.Key("x")) || bytes.Equal(first.Key("x"), first.Key("y")) {
			t.Fatal("keys depend on the purpose and the secret alone")
		}
	}
}

func TestAnotherSecretIsNamedOnBothSides(t *testing.T) {
	var log journal
	a := listen(t, wire.Options{Credentials: wire.Credentials{SecretFile: file(t, []byte(secret))}, Log: log.logger()})
	b := listen(t, wire.Options{Credentials: wire.Credentials{SecretFile: file(t, []byte(secret+"!"))}})
	answer(t, a, wire.ProtocolHTTP)
	_, err := ask(b, a.Addr().String(), wire.ProtocolHTTP)
	if err == nil || !strings.Contains(err.Error(), "the other node has another secret") {
		t.Fatal(err)
	}
	for !strings.Contains(log.String(), "have both the same secret") {
		time.Sleep(time.Millisecond)
	}
	if strings.Contains(log.String()+err.Error(), secret) {
		t.Fatal("the secret is told")
	}
}

func TestCredentialsThatCannotWorkAreRefused(t *testing.T) {
	for want, c := range map[string]wire.Credentials{
		"has 5 bytes, and needs at least 16": {SecretFile: file(t, []byte("\xef\xbb\xbfshort\r\n"))},
		"no such file":                       {SecretFile: filepath.Join(t.TempDir(), "absent")},
		"needs three files":                  {CertFile: "a", KeyFile: "b"},
		"give one of them":                   {SecretFile: "a", CertFile: "b"},
	} {
		_, err := wire.Listen(t.Context(), wire.Options{Address: "127.0.0.1:0", Credentials: c})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "short\r") {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestWithoutASecretOnlyThisMachineConnects(t *testing.T) {
	n := wiretest.New(1)
	_, err := wire.Listen(t.Context(), wire.Options{Address: "10.0.0.1:7481", Network: n.Host("a", "10.0.0.1")})
	if err == nil || !strings.Contains(err.Error(), "name a secret file") {
		t.Fatal(err)
	}
	away := n.Host("b", "10.0.0.2")
	l, err := away.Listen(t.Context(), "b:7481")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p := listen(t, wire.Options{Network: n.Host("c", "127.0.0.3"), Address: "c:7481"})
	if _, err := p.Dial(t.Context(), "b:7481", wire.ProtocolHTTP); err == nil || !strings.Contains(err.Error(), "only nodes on this machine") {
		t.Fatal(err)
	}
}

// clock is moved by the test.
type clock struct {
	mu sync.Mutex
	at time.Time
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = c.at.Add(d)
}

func TestCertificatesOfTheOperator(t *testing.T) {
	ca, other := wiretest.NewAuthority(t), wiretest.NewAuthority(t)
	node := func() *x509.Certificate {
		return &x509.Certificate{DNSNames: []string{"node.varve"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	}
	now := &clock{at: time.Now()}
	folder := t.TempDir()
	c := ca.Issue(folder, node())
	c.NodeName = "node.varve"
	a := listen(t, wire.Options{Credentials: c, Now: now.now})
	answer(t, a, wire.ProtocolHTTP)
	b := listen(t, wire.Options{Credentials: ca.Issue(t.TempDir(), node())})
	if word, err := ask(b, a.Addr().String(), wire.ProtocolHTTP); word != wire.ProtocolHTTP || err != nil {
		t.Fatal(word, err)
	}
	if a.Key("x") != nil {
		t.Fatal("a key that others do not have")
	}
	packet := make([]byte, 64<<10)
	for range 2 {
		if _, err := b.Packets().WriteTo([]byte("packet"), a.Addr()); err != nil {
			t.Fatal(err)
		}
		if n, _, err := a.Packets().ReadFrom(packet); string(packet[:n]) != "packet" || err != nil {
			t.Fatal(string(packet[:n]), err)
		}
	}

	unnamed := listen(t, wire.Options{Credentials: ca.Issue(t.TempDir(), &x509.Certificate{DNSNames: []string{"shop"}})})
	if _, err := ask(unnamed, a.Addr().String(), wire.ProtocolHTTP); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Fatal("a certificate without the name of nodes:", err)
	}
	stranger := listen(t, wire.Options{Credentials: other.Issue(t.TempDir(), node())})
	if _, err := ask(stranger, a.Addr().String(), wire.ProtocolHTTP); err == nil || !strings.Contains(err.Error(), "certificate of another CA") {
		t.Fatal(err)
	}

	// A file that is half written changes nothing; the new CA holds once it is there.
	if err := os.WriteFile(c.CertFile, []byte("-----BEGIN"), 0o600); err != nil {
		t.Fatal(err)
	}
	now.advance(2 * time.Second)
	if word, err := ask(b, a.Addr().String(), wire.ProtocolHTTP); word != wire.ProtocolHTTP || err != nil {
		t.Fatal(word, err)
	}
	if a.LoadCertificates() == nil || b.LoadCertificates() != nil {
		t.Error("only the half-written file is to be reported")
	}
	other.Issue(folder, node())
	now.advance(2 * time.Second)
	if word, err := ask(stranger, a.Addr().String(), wire.ProtocolHTTP); word != wire.ProtocolHTTP || err != nil {
		t.Fatal(word, err)
	}
}

func TestACertificateThatOthersWouldRefuseIsNotStartedWith(t *testing.T) {
	ca, other := wiretest.NewAuthority(t), wiretest.NewAuthority(t)
	client := &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	mixed := ca.Issue(t.TempDir(), &x509.Certificate{})
	mixed.CAFile = other.Issue(t.TempDir(), &x509.Certificate{}).CAFile
	for want, c := range map[string]wire.Credentials{
		"expired":                    ca.Issue(t.TempDir(), &x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}),
		"incompatible key usage":     ca.Issue(t.TempDir(), client),
		"is not signed by a CA of /": mixed,
	} {
		if _, err := wire.Listen(t.Context(), wire.Options{Address: "127.0.0.1:0", Credentials: c}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestCloseEndsWhoWaits(t *testing.T) {
	p, err := wire.Listen(t.Context(), wire.Options{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	silent, err := net.Dial("tcp", p.Addr().String()) // never begins its handshake
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ended := make(chan error)
	go func() { _, err := p.Accept(wire.ProtocolHTTP).Accept(); ended <- err }()
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Fatal("a connection of a closed port")
	}
	if err := p.Close(); err != nil {
		t.Fatal("closed twice:", err)
	}
}
