package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"golang.org/x/crypto/bcrypt"
	"golang.org/x/time/rate"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/tenant"
)

// webFile is a web configuration: the first four sections are Prometheus's.
type webFile struct {
	TLS    tlsSection           `yaml:"tls_server_config"`
	HTTP   httpSection          `yaml:"http_server_config"`
	Rate   rateSection          `yaml:"rate_limit"`
	Hashes map[string]string    `yaml:"basic_auth_users"` // name: bcrypt
	Users  map[string]userEntry `yaml:"users"`            // what these may do
	Tokens []tokenEntry         `yaml:"tokens"`

	Certificates []certificateEntry `yaml:"client_certificates"`
	JWT          []issuerEntry      `yaml:"jwt"`

	blank bool              // it says nothing
	gone  map[string]powers // of callers that former versions of the file had
}

type httpSection struct {
	HTTP2   bool              `yaml:"http2"` // read for Prometheus's files; the listener speaks HTTP/1.1
	Headers map[string]string `yaml:"headers"`
}

// rateSection bounds the requests of all callers together: one every interval, after a
// burst. Prometheus's own reads the interval as Go does, without days.
type rateSection struct {
	Interval time.Duration `yaml:"interval"` // 0: no bound
	Burst    int           `yaml:"burst"`
}

// limiter returns what counts requests; nil: no bound.
func (r rateSection) limiter() *rate.Limiter {
	if r.Interval == 0 {
		return nil
	}
	return rate.NewLimiter(rate.Every(r.Interval), r.Burst)
}

// powers are the scopes, tenants and series of a user or token. Tenants and series that are left out mean all.
type powers struct {
	Scopes  []string `yaml:"scopes"`
	Tenants []string `yaml:"tenants"`
	// These are nodes, so that a key without a value differs from no key. restriction.go reads them.
	Match  yaml.Node `yaml:"match"`
	Labels yaml.Node `yaml:"labels"`
}

type userEntry struct {
	SCRAM  string `yaml:"scram_sha256"` // a verifier, for MongoDB's clients
	powers `yaml:",inline"`
}

type tokenEntry struct {
	Name   string `yaml:"name"`
	File   string `yaml:"token_file"`
	SHA256 string `yaml:"sha256"`
	powers `yaml:",inline"`
}

// Bounds of a configuration.
const (
	entriesMax    = 10_000
	tokenBytesMin = 16
	secretMax     = 64 << 10 // bytes of a token's file
)

// headersAllowed are the headers that http_server_config may set, as Prometheus's.
var headersAllowed = map[string]bool{
	"Strict-Transport-Security": true, "X-Content-Type-Options": true, "X-Frame-Options": true,
	"X-Xss-Protection": true, "Content-Security-Policy": true, "Cache-Control": true,
}

// parse reads a web configuration, strictly. If it can be decoded, it is returned beside the faults of all its entries.
func parse(path string, content []byte) (*webFile, error) {
	f := &webFile{}
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	decoder.KnownFields(true)
	if err := decoder.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		if !errors.As(err, new(*yaml.TypeError)) {
			err = intake.ExplainYAML(content, err)
		}
		text := strings.NewReplacer("yaml: ", "", "unmarshal errors:\n  ", "", " in type auth.webFile", "", " in type auth.", " in ").Replace(err.Error())
		return nil, fmt.Errorf("%s: %s", path, text)
	}
	keys, err := readOutline(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f.blank = keys.blank()
	return f, errors.Join(f.check(), keys.check(f))
}

// files are those that the configuration names.
func (f *webFile) files(dir string) []string {
	list := f.TLS.files(dir)
	for _, t := range f.Tokens {
		if t.File != "" {
			list = append(list, within(dir, t.File))
		}
	}
	for _, e := range f.JWT {
		for _, name := range []string{e.KeysFile, e.CAFile, e.TokenFile} {
			if name != "" {
				list = append(list, within(dir, name))
			}
		}
	}
	return list
}

func (f *webFile) check() error {
	errs := []error{f.checkCertificates()}
	if f.entries() > entriesMax {
		errs = append(errs, fmt.Errorf("%d users and tokens, the limit is %d", f.entries(), entriesMax))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Hashes)) {
		if _, err := bcrypt.Cost([]byte(f.Hashes[name])); err != nil || name == "" || strings.Contains(name, ":") {
			errs = append(errs, fmt.Errorf("basic_auth_users: user %q needs a name without a colon and a bcrypt hash, as htpasswd -nBC 10 makes it", name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Users)) {
		p := f.Users[name]
		errs = append(errs, p.check("users: "+name))
		if _, ok := parseVerifier(p.SCRAM); !ok && p.SCRAM != "" {
			errs = append(errs, fmt.Errorf("users: %s: scram_sha256 needs a verifier of at least %d iterations, as varve password prints it", name, scramIterationsMin))
		}
		if _, known := f.Hashes[name]; !known {
			errs = append(errs, fmt.Errorf("users: %q is not in basic_auth_users", name))
		}
	}
	seen := map[string]bool{}
	for _, t := range f.Tokens {
		if t.Name == "" || seen[t.Name] {
			errs = append(errs, fmt.Errorf("tokens: name %q is empty or used twice", t.Name))
		}
		seen[t.Name] = true
		if (t.File == "") == (t.SHA256 == "") {
			errs = append(errs, fmt.Errorf("tokens: %s needs one of token_file and sha256", t.Name))
		}
		errs = append(errs, t.powers.check("tokens: "+t.Name))
	}
	if f.Rate.Interval < 0 || f.Rate.Interval > 0 && f.Rate.Burst < 1 {
		errs = append(errs, fmt.Errorf("rate_limit: interval %s and burst %d let no request pass: write an interval such as 10ms and a burst of at least 1", f.Rate.Interval, f.Rate.Burst))
	}
	for name := range f.HTTP.Headers {
		if !headersAllowed[canonical(name)] {
			errs = append(errs, fmt.Errorf("http_server_config: header %q cannot be set", name))
		}
	}
	return errors.Join(errs...)
}

// canonical writes a header's name as the table above does.
func canonical(name string) string {
	parts := strings.Split(strings.ToLower(name), "-")
	for i, p := range parts {
		if p != "" {
			parts[i] = strings.ToUpper(p[:1]) + p[1:]
		}
	}
	return strings.Join(parts, "-")
}

// check refuses wrong values, and lists that say nothing.
func (p powers) check(whose string) error {
	if p.Scopes != nil && len(p.Scopes) == 0 || p.Tenants != nil && len(p.Tenants) == 0 {
		return fmt.Errorf("%s: an empty list of scopes or tenants: name at least one", whose)
	}
	if _, _, err := p.grant(); err != nil {
		return fmt.Errorf("%s: %w", whose, err)
	}
	for _, name := range p.Tenants {
		if err := tenant.CheckName(name); err != nil {
			return fmt.Errorf("%s: %w", whose, err)
		}
	}
	return nil
}

func (p powers) identity(name string) *Identity {
	scopes, restriction, err := p.grant()
	if err != nil {
		return &Identity{Name: name} // check has refused it
	}
	return &Identity{Name: name, Scopes: scopes, Tenants: p.Tenants, Restriction: restriction}
}

// digest returns the SHA-256 of a token, reading the file that holds it.
func (t *tokenEntry) digest(dir string) ([sha256.Size]byte, error) {
	var sum [sha256.Size]byte
	if t.SHA256 != "" {
		if n, err := hex.Decode(sum[:], []byte(t.SHA256)); err != nil || n != len(sum) || len(t.SHA256) != 2*len(sum) {
			return sum, fmt.Errorf("tokens: %s: sha256 needs 64 hexadecimal digits", t.Name)
		}
		return sum, nil
	}
	secret, err := readSecret(within(dir, t.File))
	if err != nil {
		return sum, fmt.Errorf("tokens: %s: %w", t.Name, err)
	}
	if len(secret) < tokenBytesMin {
		return sum, fmt.Errorf("tokens: %s: the token has %d bytes, it needs %d of good randomness, as openssl rand -hex 32 makes them", t.Name, len(secret), tokenBytesMin)
	}
	return sha256.Sum256(secret), nil
}

// readSecret reads a small file without the white space around its text.
func readSecret(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, secretMax))
	if err == nil {
		text, err = intake.Whole(text)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return bytes.TrimSpace(text), nil
}

// within makes a path that a file in dir names.
func within(dir, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
