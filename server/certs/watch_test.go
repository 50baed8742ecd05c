package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/health"
)

const day = 24 * time.Hour

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// selfSigned returns a certificate in PEM.
func selfSigned(t *testing.T, name string, lifetime, left time.Duration) []byte {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(left - lifetime), NotAfter: now.Add(left)}
	raw, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
}

type port struct{ chain, authorities []byte }

func (p port) Certificates() (chain, authorities []byte) { return p.chain, p.authorities }

func TestWhenACertificateIsAFinding(t *testing.T) {
	one := func(lifetime, left time.Duration) []Use { return Chain("s", "f", selfSigned(t, "a", lifetime, left)) }
	old, fresh, other := selfSigned(t, "a", 365*day, day), selfSigned(t, "a", 365*day, 300*day), selfSigned(t, "b", 365*day, 300*day)
	for name, c := range map[string]struct {
		uses []Use
		want health.Severity
	}{
		"a year, five weeks left":    {one(365*day, 35*day), health.OK},
		"a year, three weeks left":   {one(365*day, 21*day), health.Warning},
		"90 days, a late renewal":    {one(90*day, 15*day), health.OK},
		"90 days, no renewal":        {one(90*day, 13*day), health.Warning},
		"a day, at its renewal":      {one(day, 8*time.Hour), health.OK},
		"a day, no renewal":          {one(day, 3*time.Hour), health.Warning},
		"ended":                      {one(day, -time.Second), health.Problem},
		"an old intermediate":        {Chain("s", "f", slices.Concat(fresh, old)), health.Warning},
		"an old CA beside a new one": {Authorities("s", "f", slices.Concat(old, other)), health.OK},
		"the old CA of a port":       {OfPort("cluster", "f", "g", port{fresh, slices.Concat(old, other)}), health.Warning},
		"no certificate":             {Authorities("s", "f", []byte("text")), health.OK},
	} {
		w := Watch{Read: func() []Use { return c.uses }, Now: func() time.Time { return now }}
		got := health.OK
		for _, f := range w.Findings(t.Context()) {
			got = max(got, f.Severity)
		}
		if got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
