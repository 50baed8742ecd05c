package issuer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// leeway is how far the issuer's clock may be from ours.
const leeway = time.Minute

// algorithms are all asymmetric. With HMAC, anybody could sign by using a public key as the secret.
var algorithms = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}

// Token is a JWT that has been read, but not verified.
type Token struct {
	claims    jwt.MapClaims
	method    jwt.SigningMethod
	keyID     string // It may be empty.
	signed    string
	signature []byte
}

// Parse reads a JWT, and refuses one that no public key can verify.
func Parse(text string) (*Token, error) {
	claims := jwt.MapClaims{}
	parsed, _, err := jwt.NewParser(jwt.WithJSONNumber(), jwt.WithStrictDecoding()).ParseUnverified(text, claims)
	if errors.Is(err, jwt.ErrTokenMalformed) {
		return nil, ErrMalformed
	}
	if err != nil || !slices.Contains(algorithms, parsed.Method.Alg()) {
		return nil, fmt.Errorf("the token's algorithm is none of %s", strings.Join(algorithms, ", "))
	}
	if _, critical := parsed.Header["crit"]; critical {
		return nil, errors.New("the token demands an extension by its header crit")
	}
	t := &Token{claims: claims, method: parsed.Method, signed: text[:strings.LastIndexByte(text, '.')], signature: parsed.Signature}
	t.keyID, _ = parsed.Header["kid"].(string)
	return t, nil
}

// Issuer returns the issuer that the token claims to have.
func (t *Token) Issuer() string {
	name, _ := t.claims["iss"].(string)
	return name
}

// check judges what needs no key, except expiry. It returns the time of expiry.
func (t *Token) check(issuer string, audiences []string, now time.Time) (expires time.Time, _ error) {
	if t.Issuer() != issuer {
		return expires, fmt.Errorf("the token has another issuer, %.200q", t.Issuer())
	}
	own, err := t.claims.GetAudience()
	if err != nil || !slices.ContainsFunc(own, func(a string) bool { return slices.Contains(audiences, a) }) {
		return expires, fmt.Errorf("the token's audience %.200q is not among the configured audiences", strings.Join(own, ", "))
	}
	begin, err := t.claims.GetNotBefore()
	if err != nil {
		return expires, errors.New("the token's claim nbf is no number")
	}
	if begin != nil && begin.After(now.Add(leeway)) {
		return expires, fmt.Errorf("the token is not valid before %s", begin.UTC().Format(time.RFC3339))
	}
	end, err := t.claims.GetExpirationTime()
	if err != nil || end == nil {
		return expires, errors.New("the token needs a number in the claim exp")
	}
	return end.Time, nil
}

// issuedBefore reports whether the token is certainly older than a time.
func (t *Token) issuedBefore(at time.Time) bool {
	issued, err := t.claims.GetIssuedAt()
	return err == nil && issued != nil && issued.Add(leeway).Before(at)
}
