package issuer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// Bounds of a key set. The upper ones bound the work for a forged token.
const (
	keysMax    = 100
	rsaBitsMin = 2048
	rsaBitsMax = 8192
)

// key is a public key for signatures. Its id and algorithm may be empty.
type key struct {
	id, algorithm string
	public        crypto.PublicKey
}

// webKey is a key as RFC 7517 writes it.
type webKey struct {
	Type       string   `json:"kty"`
	ID         string   `json:"kid"`
	Algorithm  string   `json:"alg"`
	Use        string   `json:"use"`
	Operations []string `json:"key_ops"`
	Modulus    string   `json:"n"`
	Exponent   string   `json:"e"`
	Curve      string   `json:"crv"`
	X          string   `json:"x"`
	Y          string   `json:"y"`
}

// parseKeys reads a JSON Web Key Set. It skips keys of other kinds, since issuers also list keys for encryption.
func parseKeys(text []byte) (keys []key, _ error) {
	var set struct {
		Keys []webKey `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("read the JSON Web Key Set: %w", err)
	}
	for _, k := range set.Keys {
		if public := k.public(); public != nil && k.verifies() {
			keys = append(keys, key{k.ID, k.Algorithm, public})
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the key set has no key for signatures: it needs RSA of %d to %d bits, P-256, P-384, P-521 or Ed25519",
			rsaBitsMin, rsaBitsMax)
	}
	if len(keys) > keysMax {
		return nil, fmt.Errorf("the key set has %d keys, and the limit is %d", len(keys), keysMax)
	}
	return keys, nil
}

func (k *webKey) verifies() bool {
	if k.Use != "" {
		return k.Use == "sig"
	}
	return k.Operations == nil || slices.Contains(k.Operations, "verify")
}

// public returns nil for a key that is unknown, weak or damaged.
func (k *webKey) public() crypto.PublicKey {
	switch k.Type {
	case "RSA":
		modulus := new(big.Int).SetBytes(decode(k.Modulus))
		exponent := new(big.Int).SetBytes(decode(k.Exponent))
		sized := modulus.BitLen() >= rsaBitsMin && modulus.BitLen() <= rsaBitsMax
		if sized && exponent.BitLen() > 1 && exponent.BitLen() < 32 {
			return &rsa.PublicKey{N: modulus, E: int(exponent.Int64())}
		}
	case "EC":
		for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
			if curve.Params().Name == k.Curve {
				return k.point(curve)
			}
		}
	case "OKP":
		if x := decode(k.X); k.Curve == "Ed25519" && len(x) == ed25519.PublicKeySize {
			return ed25519.PublicKey(x)
		}
	}
	return nil
}

func (k *webKey) point(curve elliptic.Curve) crypto.PublicKey {
	size := (curve.Params().BitSize + 7) / 8
	point := []byte{4} // SEC 1 marks an uncompressed point so.
	for _, text := range []string{k.X, k.Y} {
		coordinate := decode(text)
		zeros := make([]byte, max(size-len(coordinate), 0)) // An issuer may leave out leading zeros.
		point = slices.Concat(point, zeros, coordinate)
	}
	public, err := ecdsa.ParseUncompressedPublicKey(curve, point)
	if err != nil {
		return nil
	}
	return public
}

// decode returns nil for a text that is not base64url.
func decode(text string) []byte {
	plain, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	if err != nil {
		return nil
	}
	return plain
}

// checkSignature returns nil, errSignature or errUnknownKey. Without an id, a wrong signature looks like an unknown key.
func checkSignature(t *Token, keys []key) error {
	err := errUnknownKey
	for _, k := range keys {
		if k.id != "" && t.keyID != "" {
			if k.id != t.keyID {
				continue
			}
			err = errSignature
		}
		suits := k.algorithm == "" || k.algorithm == t.method.Alg()
		if suits && t.method.Verify(t.signed, t.signature, k.public) == nil {
			return nil
		}
	}
	return err
}
