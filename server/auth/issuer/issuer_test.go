package issuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/varve-db/varve/server/auth/issuer/issuertest"
)

type object = map[string]any

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// scene is an Issuer, its provider and their clock.
type scene struct {
	*Issuer
	t        testing.TB
	provider *issuertest.Issuer
	at       time.Time
}

func newScene(t testing.TB) *scene {
	s := &scene{t: t, at: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	s.provider = issuertest.Start(t, func() time.Time { return s.at })
	s.open(Source{Name: s.provider.URL})
	return s
}

func (s *scene) open(source Source) {
	s.Issuer = must(Open(source, slog.New(slog.DiscardHandler), func() time.Time { return s.at }))
}

func (s *scene) pass(d time.Duration) { s.at = s.at.Add(d) }

func (s *scene) file(text string) string {
	path := filepath.Join(s.t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// want compares the verdict with "valid", "later" or a part of the refusal.
func (s *scene) want(what, text, want string) {
	s.t.Helper()
	token, err := Parse(text)
	if err == nil {
		_, _, err = s.Verify(s.t.Context(), token, []string{"metrics", "varve"})
	}
	ok := err != nil && !errors.Is(err, ErrUnavailable) && strings.Contains(err.Error(), want)
	switch want {
	case "valid":
		ok = err == nil
	case "later":
		ok = errors.Is(err, ErrUnavailable)
	}
	if !ok {
		s.t.Errorf("%s: got %v, want %s", what, err, want)
	}
}

func (s *scene) sign(algorithm string, key any, header object) string {
	token := jwt.NewWithClaims(jwt.GetSigningMethod(algorithm), s.provider.Claims(nil))
	maps.Copy(token.Header, header)
	return must(token.SignedString(key))
}

func TestVerdicts(t *testing.T) {
	s, other := newScene(t), newScene(t).provider
	token, now := s.provider.Token, s.at.Unix()
	id, private := s.provider.Private()
	_, foreign := other.Private()
	parts := strings.Split(token(nil), ".")
	parts[1] = strings.Split(token(object{"sub": "root"}), ".")[1]
	for _, c := range [][3]string{
		{"plain", token(nil), "valid"},
		{"no key id", s.sign("EdDSA", private, nil), "valid"},
		{"several audiences", token(object{"aud": []string{"mail", "varve"}}), "valid"},
		{"within the leeway", token(object{"exp": now - 59, "nbf": now + 60}), "valid"},
		{"expired", token(object{"exp": now - 60}), "expired at 2029-12-31T23:59:00Z"},
		{"expired at 0", token(object{"exp": 0}), "expired"},
		{"early", token(object{"nbf": now + 61}), "not valid before"},
		{"nbf as text", token(object{"nbf": "1"}), "nbf"},
		{"endless", token(object{"exp": nil}), "claim exp"},
		{"exp as text", token(object{"exp": "never"}), "claim exp"},
		{"other audience", token(object{"aud": "mail"}), `audience "mail"`},
		{"no audience", token(object{"aud": nil}), "audience"},
		{"similar issuer", token(object{"iss": s.provider.URL + "/"}), "another issuer"},
		{"foreign", other.Token(nil), "another issuer"},
		{"foreign key", other.Token(object{"iss": s.provider.URL}), "signature"},
		{"names its keys", s.sign("EdDSA", foreign, object{"kid": id, "jku": other.URL + "/keys"}), "signature"},
		{"changed claims", strings.Join(parts, "."), "signature"},
		{"unsigned", s.sign("none", jwt.UnsafeAllowNoneSignatureType, nil), "algorithm"},
		{"HMAC by the public key", s.sign("HS256", []byte(private[32:]), object{"kid": id}), "algorithm"},
		{"extension", s.sign("EdDSA", private, object{"crit": []string{"b64"}}), "crit"},
		{"opaque", "ya29.a0.x", "no JWT"},
	} {
		s.want(c[0], c[1], c[2])
	}
	if own, others := s.provider.Fetches.Load(), other.Fetches.Load(); own != 1 || others != 0 {
		t.Errorf("%d fetches from the issuer, and %d from another", own, others)
	}
}

func TestKindsOfKeys(t *testing.T) {
	s, encode := newScene(t), base64.RawURLEncoding.EncodeToString
	use := func(key string) {
		s.open(Source{Name: s.provider.URL, KeysFile: s.file("\ufeff" + `{"keys":[{"kty":"new"},{` + key + "}]}\r\n")})
	}
	for algorithm, curve := range map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384(), "ES512": elliptic.P521()} {
		key := must(ecdsa.GenerateKey(curve, rand.Reader))
		point := must(key.PublicKey.Bytes())[1:]
		use(fmt.Sprintf(`"kty":"EC","crv":%q,"x":%q,"y":%q`, curve.Params().Name, encode(point[:len(point)/2]), encode(point[len(point)/2:])))
		s.want(algorithm, s.sign(algorithm, key, nil), "valid")
	}
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	public := fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, encode(key.N.Bytes()))
	use(public)
	for _, algorithm := range algorithms[:6] {
		s.want(algorithm, s.sign(algorithm, key, nil), "valid")
	}
	use(public + `,"alg":"PS256"`)
	s.want("a key for another algorithm", s.sign("RS256", key, nil), "not among")
	s.want("a key that only the network has", s.provider.Token(nil), "not among")
	for _, useless := range []string{
		public + `,"use":"enc"`, public + `,"key_ops":["encrypt"]`, `"kty":"oct","k":"AQAB"`, `"kty":"EC","crv":"P-256","x":"AQ","y":"AQ"`,
		fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":%q`, encode(key.N.Bytes()[:128])),
	} {
		if _, err := parseKeys([]byte(`{"keys":[{` + useless + `}]}`)); err == nil {
			t.Errorf("accepted: %s", useless)
		}
	}
}

func TestRotation(t *testing.T) {
	s := newScene(t)
	first := s.provider.Token(nil)
	s.want("the first key", first, "valid")
	s.provider.Key.Add(1)
	second := s.provider.Token(nil)
	s.want("a rotation just after a fetch", second, "later")
	s.pass(askEvery)
	var senders sync.WaitGroup
	for range 20 {
		senders.Go(func() { s.want("the second key", second, "valid") })
	}
	senders.Wait()
	if err := s.Refresh(t.Context()); err != nil || s.provider.Fetches.Load() != 2 {
		t.Errorf("%d fetches, %v", s.provider.Fetches.Load(), err)
	}
	s.pass(askEvery)
	s.want("a withdrawn key", first, "not among")
	s.provider.Key.Add(1)
	s.pass(refreshEvery)
	if err := s.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.want("a key that the refresh has withdrawn", second, "not among")
	s.want("an old token just after a fetch", second, "not among")
}

func TestAnOutageRefusesNoSenderForGood(t *testing.T) {
	s := newScene(t)
	token := s.provider.Token(nil)
	s.provider.Down.Store(true)
	s.want("a start in an outage", token, "later")
	s.provider.Down.Store(false)
	s.pass(askEvery)
	s.want("its end", token, "valid")

	s.provider.Down.Store(true)
	s.pass(refreshEvery)
	if s.Refresh(t.Context()) == nil {
		t.Error("the refresh has not failed")
	}
	s.want("the last keys", token, "valid")
	s.pass(24 * time.Hour)
	s.want("a token that cannot be renewed", token, "later")
	s.provider.Down.Store(false)
	s.pass(time.Minute)
	s.want("a token that is not renewed yet", token, "later")
	s.pass(renewalTime)
	s.want("a token that could be renewed", token, "expired")
}

// Kubernetes has its own authority, demands a token, and replaces that token.
func TestDiscoveryOverTLS(t *testing.T) {
	s := newScene(t)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host
		kind, discovery := strings.CutSuffix(r.URL.Path, discoveryPath)
		switch {
		case r.Header.Get("Authorization") != "Bearer new":
			w.WriteHeader(http.StatusUnauthorized)
		case kind == "/plain":
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, base+kind, s.provider.URL+"/keys")
		case discovery:
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q}`, base+kind)
		case kind == "/redirect":
			http.Redirect(w, r, s.provider.URL+"/keys", http.StatusFound)
		case kind == "/loop":
			http.Redirect(w, r, kind, http.StatusFound)
		case kind == "/large":
			fmt.Fprint(w, strings.Repeat(" ", documentBytesMax+1))
		case kind == "/empty":
			fmt.Fprint(w, `{"keys":[]}`)
		default:
			fmt.Fprint(w, s.provider.Keys())
		}
	}))
	defer server.Close()
	fails := func(source Source, want string) {
		t.Helper()
		s.open(source)
		if err := s.Refresh(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", source.Name, err, want)
		}
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	source := Source{Name: server.URL, CAFile: s.file(string(authority)), TokenFile: s.file("old")}
	fails(Source{Name: server.URL}, "certificate")
	fails(source, "status 401")
	if err := os.Rename(s.file("new\n"), source.TokenFile); err != nil {
		t.Fatal(err)
	}
	s.want("the new token", s.provider.Token(object{"iss": server.URL}), "valid")
	for path, want := range map[string]string{
		"/": "names the issuer", "/plain": "safely", "/redirect": "safely", "/loop": "redirects", "/large": "bytes", "/empty": "no key",
	} {
		source.Name = server.URL + path
		fails(source, want)
	}
}

func FuzzToken(f *testing.F) {
	s := newScene(f)
	good := s.provider.Token(object{"a/b": []any{"", 1, object{"c": true}}})
	keys := must(parseKeys([]byte(s.provider.Keys())))
	f.Add(good, "x-${/a~1b/2/c}")
	f.Add("eyJhbGciOiJFZERTQSJ9.bnVsbA.", "${/a")
	f.Fuzz(func(t *testing.T, text, template string) {
		token, err := Parse(text)
		if err != nil {
			return
		}
		_, err = token.check(s.provider.URL, []string{"varve"}, s.at)
		if checkSignature(token, keys) == nil && (err != nil || !strings.HasPrefix(good, token.signed+".")) {
			t.Fatal("a changed token has a valid signature")
		}
		parsed, _ := ParseTemplate(template)
		if values, _ := Claims(token.claims).Values(parsed.Pointer); slices.Contains(values, "") {
			t.Fatal("an empty value")
		}
	})
}

func FuzzKeys(f *testing.F) {
	s := newScene(f)
	token := must(Parse(s.provider.Token(nil)))
	token.signed += "x"
	f.Add([]byte(s.provider.Keys()))
	f.Add([]byte(`{"keys":[{"kty":"EC","crv":"P-521","x":"AQ","y":"AQ"},{"kty":"RSA","n":"AQAB","e":"AQAB"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		keys, err := parseKeys(text)
		if (err == nil) != (len(keys) > 0) || checkSignature(token, keys) == nil {
			t.Fatalf("%d keys, %v", len(keys), err)
		}
	})
}
