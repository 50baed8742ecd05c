package auth

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/server/auth/issuer"
)

// The ways in which credentials fail.
var (
	// ErrMissing means that a request came without credentials.
	ErrMissing = errors.New("credentials are needed: a bearer token, or a name and a password")
	// ErrWrong means that its credentials are not known.
	ErrWrong = errors.New("the credentials are wrong")
	// ErrBusy means that they were not looked at: too many others were tried.
	ErrBusy = errors.New("too many passwords were tried, come again in a moment")
	errRate = busyError("more requests come than rate_limit of the web configuration lets pass, come again in a moment")
)

// ErrSettings means that a web configuration cannot be used as it is.
var ErrSettings = errors.New("wrong web configuration")

// busyError is an ErrBusy with a text of its own.
type busyError string

func (e busyError) Error() string { return string(e) }

func (e busyError) Is(target error) bool { return target == ErrBusy }

// Options tune a Gate. The zero value works.
type Options struct {
	Log *slog.Logger
	Now func() time.Time
	// Changed is called after another configuration has come into force; it may be nil.
	Changed func()
	// AsPrometheus takes what Prometheus takes: an empty file, as its Operator writes one, and further YAML documents.
	AsPrometheus bool
}

// Gate tells who calls.
type Gate struct {
	path      string // empty: there is no file
	log       *slog.Logger
	now       func() time.Time
	changed   func()
	lenient   bool // Options.AsPrometheus
	passwords *passwords
	current   atomic.Pointer[state]
	failure   atomic.Bool // of the last reading
	followers followers

	looked atomic.Int64     // when files were looked at last, in nanoseconds
	mu     sync.Mutex       // held while files are read
	stamps map[string]stamp // of what was read
	seen   map[string]stamp // of changed files that were not read yet
}

// state is what one reading of the files says.
type state struct {
	file    *webFile // nil: nothing was read
	tls     *tls.Config
	headers map[string]string
	rate    rateSection
	limiter *rate.Limiter     // nil: no bound
	hashes  map[string]string // bcrypt, by user
	lent    []string          // the same in order, for names that nobody has
	users   map[string]*Identity
	tokens  map[[sha256.Size]byte]*Identity
	open    bool // the file is openToAll

	certificates map[certificateName]certificateUser
	authorities  map[string]bool // of these, in DER

	providers map[string]*provider // of JWTs, by issuer
	goneRoles []goneRole
	verified  verifiedTokens
}

// stamp tells one version of a file from another.
type stamp struct {
	modified time.Time
	size     int64
}

// Open reads the web configuration in path. An empty path lets everybody in.
func Open(path string, o Options) (*Gate, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Changed == nil {
		o.Changed = func() {}
	}
	g := &Gate{path: path, log: o.Log, now: o.Now, changed: o.Changed, lenient: o.AsPrometheus, passwords: newPasswords(o.Now)}
	g.current.Store(&state{})
	if path == "" {
		return g, nil
	}
	if err := g.Reload(); err != nil {
		return g, fmt.Errorf("%w: %w", ErrSettings, errors.Unwrap(err))
	}
	return g, nil
}

// Reload reads the files again. What was in force stays when they are wrong.
func (g *Gate) Reload() error {
	if g.path == "" {
		return nil
	}
	defer g.tellFollowers(g.current.Load())
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reloadLocked()
}

// Err looks for changed files, and says if they were refused. It leaves out the cause, which may quote them.
func (g *Gate) Err() error {
	g.refresh()
	if !g.failure.Load() {
		return nil
	}
	return fmt.Errorf("%w: the former one stays in force, and the log says why", ErrSettings)
}

func (g *Gate) reloadLocked() error {
	before := g.current.Load()
	next, stamps, err := g.read()
	g.stamps = stamps // until one of them changes there is no use in trying again
	if err == nil {
		err = g.addProviders(next, before, filepath.Dir(g.path))
	}
	if err == nil && before.file != nil && !next.open {
		err = next.file.omission(before.file)
	}
	g.failure.Store(err != nil)
	if err != nil {
		return fmt.Errorf("read the web configuration: %w", err)
	}
	if before.file != nil && (before.tls == nil) != (next.tls == nil) {
		g.log.Warn("TLS was turned on or off, a restart is needed for it", "file", g.path)
		next.tls, next.file.TLS = before.tls, before.file.TLS
	}
	if next.rate == before.rate {
		next.limiter = before.limiter // a new one would let another burst pass
	}
	if before.file != nil {
		next.file.remember(before.file)
	}
	g.current.Store(next)
	if before.file != nil {
		g.changed()
	}
	return nil
}

// read reads the configuration. The stamps are those of all files that it
// names, from before they were read, and are there also when one of them is wrong.
func (g *Gate) read() (s *state, stamps map[string]stamp, err error) {
	path := g.path
	stamps = stampsOf([]string{path})
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, stamps, err
	}
	if content, err = intake.Whole(content); err != nil {
		return nil, stamps, fmt.Errorf("%s: %w", path, err)
	}
	f, err := parse(path, content)
	if f == nil {
		return nil, stamps, err
	}
	if err = errors.Join(err, g.checkWhole(f, content)); err != nil {
		return nil, stamps, fmt.Errorf("%s: %w", path, err)
	}
	dir := filepath.Dir(path)
	maps.Copy(stamps, stampsOf(f.files(dir)))
	if s, err = f.state(path, dir); err != nil {
		return nil, stamps, err
	}
	s.open = string(bytes.TrimSpace(content)) == openToAll
	return s, stamps, nil
}

// checkWhole refuses a file that says nothing, or of which a part would not be read.
func (g *Gate) checkWhole(f *webFile, content []byte) error {
	ignored := intake.IgnoredYAML(content)
	switch {
	case g.lenient && ignored != nil:
		g.log.Warn("a part of the web configuration is not read", "file", g.path, "reason", ignored)
		return nil
	case g.lenient:
		return nil
	case ignored == nil && f.blank:
		return errOpen
	}
	return ignored
}

// state reads the files that f names.
func (f *webFile) state(path, dir string) (s *state, err error) {
	s = &state{
		file: f, headers: map[string]string{}, hashes: map[string]string{}, users: map[string]*Identity{},
		tokens: map[[sha256.Size]byte]*Identity{}, rate: f.Rate, limiter: f.Rate.limiter(),
	}
	if s.tls, err = f.TLS.build(dir); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := s.addCertificates(f, dir); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for name, value := range f.HTTP.Headers {
		s.headers[canonical(name)] = value
	}
	for name, hash := range f.Hashes {
		s.hashes[name], s.users[name] = hash, f.Users[name].identity(name)
	}
	s.lent = slices.Sorted(maps.Values(s.hashes))
	for i := range f.Tokens {
		t := &f.Tokens[i]
		sum, err := t.digest(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if twin := s.tokens[sum]; twin != nil {
			return nil, fmt.Errorf("%s: tokens: %s and %s are the same token", path, twin.Name, t.Name)
		}
		s.tokens[sum] = t.identity(t.Name)
	}
	return s, nil
}

func stampsOf(files []string) map[string]stamp {
	stamps := map[string]stamp{}
	for _, path := range files {
		if info, err := os.Stat(path); err == nil {
			stamps[path] = stamp{info.ModTime(), info.Size()}
		} else {
			stamps[path] = stamp{}
		}
	}
	return stamps
}

// lookEvery is how often files are looked at for changes, at most.
const lookEvery = time.Second

// refresh reads the files again if one of them has changed.
func (g *Gate) refresh() {
	if g.path == "" {
		return
	}
	now, last := g.now().UnixNano(), g.looked.Load()
	if time.Duration(now-last).Abs() < lookEvery || !g.looked.CompareAndSwap(last, now) { // The clock may step back.
		return
	}
	defer g.tellFollowers(g.current.Load())
	g.mu.Lock()
	defer g.mu.Unlock()
	seen := stampsOf(slices.Collect(maps.Keys(g.stamps)))
	if maps.Equal(seen, g.stamps) || !g.settledLocked(seen) {
		return
	}
	if err := g.reloadLocked(); err != nil {
		g.log.Error("changed web configuration cannot be used, the former one stays in force", "err", err)
		return
	}
	g.log.Info("web configuration read again", "file", g.path)
}

// settledLocked reports whether nobody writes the files any more: they are older than a
// look, or as they were at the last one, in case the clock is not that of their disk.
func (g *Gate) settledLocked(seen map[string]stamp) bool {
	same := maps.Equal(seen, g.seen)
	g.seen = seen
	for _, s := range seen {
		if age := g.now().Sub(s.modified); age < lookEvery && !same {
			return false
		}
	}
	return true
}

// Guarded reports whether callers have to show who they are, by credentials or
// by a client certificate. Only one type of client_auth_type both demands and verifies a certificate.
func (g *Gate) Guarded() bool {
	s := g.current.Load()
	return s.closed() || s.tls != nil && s.tls.ClientAuth == tls.RequireAndVerifyClientCert
}

func (s *state) closed() bool { return s.file != nil && s.file.closed() }

// Headers are what answers carry by the configuration, by canonical name; an
// empty value takes a header away.
func (g *Gate) Headers() map[string]string { return g.current.Load().headers }

// TLS returns the settings of a listener, whose handshakes follow changes of the
// files; nil: there is no TLS.
func (g *Gate) TLS() *tls.Config {
	if g.current.Load().tls == nil {
		return nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			g.refresh()
			return g.current.Load().tls, nil
		},
	}
}

// Identify tells who sent an Authorization header from an address. A failure
// is one of the errors above or in jwt.go, and the identity then may do what is public.
func (g *Gate) Identify(authorization []byte, from netip.Addr) (*Identity, error) {
	g.refresh()
	s := g.current.Load()
	if s.limiter != nil && !s.limiter.AllowN(g.now(), 1) {
		return nobody, errRate
	}
	return g.identify(s, authorization, from, false)
}

func (g *Gate) identify(s *state, authorization []byte, from netip.Addr, admitted bool) (*Identity, error) {
	if !s.closed() {
		return anybody, nil
	}
	scheme, rest, _ := bytes.Cut(bytes.TrimSpace(authorization), []byte(" "))
	rest = bytes.TrimSpace(rest)
	switch strings.ToLower(string(scheme)) {
	case "":
		return nobody, ErrMissing
	case "bearer", "token": // the second is what clients of InfluxDB send
		if who := s.tokens[sha256.Sum256(rest)]; who != nil {
			return who, nil
		}
		if bytes.EqualFold(scheme, []byte("token")) && bytes.ContainsRune(rest, ':') { // InfluxDB 1.8 takes a name and a password so.
			return g.passwordOrToken(s, rest, from, admitted)
		}
		return s.identifyJWT(rest, admitted)
	case "basic":
		if plain, err := base64.StdEncoding.DecodeString(string(rest)); err == nil {
			return g.passwordOrToken(s, plain, from, admitted)
		}
	}
	return nobody, ErrWrong
}

// passwordOrToken takes a token in place of the password, since a browser asks only for a name and a password.
// The token's holder seldom knows its name, so any name does, except that of a user.
func (g *Gate) passwordOrToken(s *state, plain []byte, from netip.Addr, admitted bool) (*Identity, error) {
	name, secret, _ := bytes.Cut(plain, []byte(":"))
	secret = bytes.TrimSpace(secret) // A token is pasted, and has no spaces at its ends.
	_, isUser := s.hashes[string(name)]
	if who := s.tokens[sha256.Sum256(secret)]; who != nil && (!isUser || who.Name == string(name)) {
		return who, nil
	}
	if !isUser && len(s.providers) > 0 {
		if _, err := issuer.Parse(string(secret)); err == nil {
			return s.identifyJWT(secret, admitted)
		}
	}
	return g.basic(s, plain, from)
}

// basic checks a name and a password, which have a colon between them.
func (g *Gate) basic(s *state, plain []byte, from netip.Addr) (*Identity, error) {
	name, password, _ := strings.Cut(string(plain), ":")
	if len(s.hashes) == 0 {
		return nobody, ErrWrong
	}
	hash, known := s.hashes[name]
	if !known {
		hash = s.lent[g.passwords.pick(name, len(s.lent))]
	}
	switch g.passwords.check(name, password, hash, known, from) {
	case right:
		return s.users[name], nil
	case busy:
		return nobody, ErrBusy
	}
	return nobody, ErrWrong
}

// Challenges are what WWW-Authenticate says, one header each.
func (g *Gate) Challenges() []string {
	s := g.current.Load()
	var list []string
	if len(s.hashes)+len(s.tokens)+len(s.providers) > 0 {
		list = append(list, `Basic realm="varve", charset="UTF-8"`)
	}
	if len(s.tokens) > 0 || len(s.providers) > 0 {
		list = append(list, `Bearer realm="varve"`)
	}
	return list
}
