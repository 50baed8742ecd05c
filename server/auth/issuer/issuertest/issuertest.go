package issuertest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Issuer publishes one key, and signs tokens with it.
type Issuer struct {
	URL     string
	Key     atomic.Int32 // the number of the key; a change is a rotation
	Down    atomic.Bool  // The issuer breaks each connection.
	Fetches atomic.Int32 // of the keys

	t   testing.TB
	now func() time.Time
}

// Start runs an issuer until the test ends.
func Start(t testing.TB, now func() time.Time) *Issuer {
	i := &Issuer{t: t, now: now}
	server := httptest.NewUnstartedServer(http.HandlerFunc(i.serve))
	i.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return i
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case i.Down.Load():
		panic(http.ErrAbortHandler)
	case r.URL.Path == "/.well-known/openid-configuration":
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, i.URL, i.URL+"/keys")
	case r.URL.Path == "/keys":
		i.Fetches.Add(1)
		fmt.Fprint(w, i.Keys())
	default:
		http.NotFound(w, r)
	}
}

// Private returns the present key. Two issuers use the same ids for different keys.
func (i *Issuer) Private() (id string, key ed25519.PrivateKey) {
	id = fmt.Sprint("key-", i.Key.Load())
	seed := sha256.Sum256([]byte(i.URL + id))
	return id, ed25519.NewKeyFromSeed(seed[:])
}

// Keys returns the JSON Web Key Set.
func (i *Issuer) Keys() string {
	id, key := i.Private()
	public := base64.RawURLEncoding.EncodeToString(key[ed25519.SeedSize:])
	return fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, id, public)
}

// Claims returns those of alice for the audience varve and one hour, with changes. A nil value removes a claim.
func (i *Issuer) Claims(changes map[string]any) jwt.MapClaims {
	claims := jwt.MapClaims{"iss": i.URL, "sub": "alice", "aud": "varve", "iat": i.now().Unix(), "exp": i.now().Add(time.Hour).Unix()}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	return claims
}

// Token signs the Claims.
func (i *Issuer) Token(changes map[string]any) string {
	id, key := i.Private()
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, i.Claims(changes))
	token.Header["kid"] = id
	text, err := token.SignedString(key)
	if err != nil {
		i.t.Error(err)
	}
	return text
}
