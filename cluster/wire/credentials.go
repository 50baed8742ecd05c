package wire

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"os"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/intake"
)

// Credentials name the files by which nodes know each other: a secret that all
// share, or a certificate of the operator's CA. The zero value names none, which
// is enough on loopback only.
type Credentials struct {
	// SecretFile holds at least 16 bytes and is read once. White space around them,
	// byte-order marks and the kind of line ends do not matter.
	SecretFile string

	CertFile, KeyFile, CAFile string // PEM; read again once they have changed
	// NodeName is a name that the certificates of all nodes carry. Without it
	// every server certificate of the CA is one of a node.
	NodeName string
	// Of says in errors whose files these are; default: "cluster".
	Of string
}

const (
	secretBytesMin = 16
	// secretRounds slow down who guesses at a secret that a person thought up:
	// a node shows its certificate to everybody who connects, and it tells a right
	// guess from a wrong one.
	secretRounds = 100_000
	// reloadPause is how long certificates are used without a look at their files.
	reloadPause = time.Second
)

// identity is what a node proves itself with, and whom it believes.
type identity struct {
	own     tls.Certificate
	trusted x509.VerifyOptions
	now     func() time.Time // at which certificates are judged
	foreign error            // what to say of a certificate by another authority
}

// config returns the settings of one handshake, on either side.
func (id *identity) config(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   protocols,
		Certificates: []tls.Certificate{id.own},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &id.own, nil
		},
		// VerifyConnection judges both sides alike: a node is known by who signed its
		// certificate, and not by its address, which may change.
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		VerifyConnection:       func(c tls.ConnectionState) error { return id.verify(c.PeerCertificates) },
		SessionTicketsDisabled: true,
	}
}

func (id *identity) verify(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the other side shows no certificate")
	}
	o := id.trusted
	o.CurrentTime = id.now()
	o.Intermediates = x509.NewCertPool()
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	var unknown x509.UnknownAuthorityError
	if errors.As(err, &unknown) {
		return id.foreign
	}
	return err
}

// prover gives the identity of the moment.
type prover struct {
	files Credentials
	now   func() time.Time
	// root is what keys are derived from; nil with the operator's certificates.
	root []byte
	open bool // neither secret nor certificates

	mu      sync.Mutex
	id      *identity
	content [3][]byte // of the files that id is from
	looked  time.Time
}

func newProver(files Credentials, now func() time.Time) (*prover, error) {
	files.Of = cmp.Or(files.Of, "cluster")
	p := &prover{files: files, now: now}
	own := files.CertFile != "" || files.KeyFile != "" || files.CAFile != ""
	switch {
	case own && files.SecretFile != "":
		return nil, errors.New("a secret and certificates for the cluster: give one of them")
	case own && (files.CertFile == "" || files.KeyFile == "" || files.CAFile == ""):
		return nil, errors.New("a certificate for the cluster needs three files: certificate, key and CA")
	case own:
		return p, p.load()
	}
	secret := []byte("loopback only: no secret is needed")
	rounds := 1
	p.open = files.SecretFile == ""
	if !p.open {
		var err error
		if secret, err = p.secret(); err != nil {
			return nil, err
		}
		rounds = secretRounds
	}
	var err error
	if p.root, err = pbkdf2.Key(sha256.New, string(secret), []byte("varve cluster secret 1"), rounds, 32); err != nil {
		return nil, err
	}
	p.id, err = derived(ed25519.NewKeyFromSeed(p.key("certificate authority")))
	return p, err
}

func (p *prover) secret() ([]byte, error) {
	content, err := p.text(p.files.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("read the %s's secret: %w", p.files.Of, err)
	}
	secret := bytes.TrimSpace(content)
	if len(secret) < secretBytesMin {
		return nil, fmt.Errorf("the %s's secret in %s has %d bytes, and needs at least %d: openssl rand -hex 32 makes one",
			p.files.Of, p.files.SecretFile, len(secret), secretBytesMin)
	}
	return secret, nil
}

// text returns the content of a file however an editor saved it.
func (p *prover) text(name string) ([]byte, error) {
	content, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := intake.Whole(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// key derives 32 bytes for one purpose.
func (p *prover) key(purpose string) []byte {
	key, err := hkdf.Expand(sha256.New, p.root, purpose, 32)
	if err != nil {
		panic(err) // only for keys that are longer than SHA-256 can give
	}
	return key
}

// derivedAt lies in the lifetime of every derived certificate, which is judged at
// this moment: a node whose clock is wrong still belongs to its cluster.
var derivedAt = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// derived makes a certificate for a key that only this process has.
func derived(authority ed25519.PrivateKey) (*identity, error) {
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Varve cluster"},
		NotBefore: derivedAt.AddDate(-1, 0, 0), NotAfter: derivedAt.AddDate(100, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	root, err := signed(ca, ca, authority.Public(), authority)
	if err != nil {
		return nil, err
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	node, err := signed(&x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "Varve node"},
		NotBefore: ca.NotBefore, NotAfter: ca.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, root, public, authority)
	if err != nil {
		return nil, err
	}
	id := &identity{
		own:     tls.Certificate{Certificate: [][]byte{node.Raw}, PrivateKey: private, Leaf: node},
		trusted: x509.VerifyOptions{Roots: x509.NewCertPool()},
		now:     func() time.Time { return derivedAt },
		foreign: errors.New("the other node has another secret"),
	}
	id.trusted.Roots.AddCert(root)
	return id, nil
}

func signed(c, parent *x509.Certificate, public crypto.PublicKey, authority ed25519.PrivateKey) (*x509.Certificate, error) {
	raw, err := x509.CreateCertificate(rand.Reader, c, parent, public, authority)
	if err != nil {
		return nil, fmt.Errorf("make the node's certificate: %w", err)
	}
	return x509.ParseCertificate(raw)
}

// identity returns what the next handshake uses. An error says that changed files
// are not used; the identity is valid nevertheless.
func (p *prover) identity() (*identity, error) {
	if p.root != nil {
		return p.id, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	if since := p.now().Sub(p.looked); since < 0 || since >= reloadPause {
		err = p.load()
	}
	return p.id, err
}

// load reads the operator's certificates if they have changed.
func (p *prover) load() error {
	p.looked = p.now()
	var content [3][]byte
	for i, name := range []string{p.files.CertFile, p.files.KeyFile, p.files.CAFile} {
		var err error
		if content[i], err = p.text(name); err != nil {
			return fmt.Errorf("read a certificate of the %s: %w", p.files.Of, err)
		}
	}
	if p.id != nil && bytes.Equal(content[0], p.content[0]) && bytes.Equal(content[1], p.content[1]) && bytes.Equal(content[2], p.content[2]) {
		return nil
	}
	own, err := tls.X509KeyPair(content[0], content[1])
	if err != nil {
		return fmt.Errorf("certificate %s with key %s: %w", p.files.CertFile, p.files.KeyFile, err)
	}
	id := &identity{
		own:     own,
		trusted: x509.VerifyOptions{Roots: x509.NewCertPool(), DNSName: p.files.NodeName},
		now:     p.now,
		foreign: errors.New("the other node has a certificate of another CA"),
	}
	if !id.trusted.Roots.AppendCertsFromPEM(content[2]) {
		return fmt.Errorf("%s holds no certificate", p.files.CAFile)
	}
	// The others judge by the same rules: better to learn it here.
	if err := p.judge(id); err != nil {
		return err
	}
	p.id, p.content = id, content
	return nil
}

func (p *prover) judge(id *identity) error {
	chain := make([]*x509.Certificate, 0, len(id.own.Certificate))
	for _, raw := range id.own.Certificate {
		c, err := x509.ParseCertificate(raw)
		if err != nil {
			return fmt.Errorf("certificate %s: %w", p.files.CertFile, err)
		}
		chain = append(chain, c)
	}
	err := id.verify(chain)
	if errors.Is(err, id.foreign) {
		return fmt.Errorf("certificate %s is not signed by a CA of %s", p.files.CertFile, p.files.CAFile)
	}
	if err != nil {
		return fmt.Errorf("certificate %s cannot be a node's: %w", p.files.CertFile, err)
	}
	return nil
}

// Certificates returns the node's chain and its CAs in PEM, as the next handshake uses them. With a secret both are nil.
func (p *Port) Certificates() (chain, authorities []byte) {
	p.identity() // It reads the files that have changed.
	p.prover.mu.Lock()
	defer p.prover.mu.Unlock()
	return p.prover.content[0], p.prover.content[2]
}
