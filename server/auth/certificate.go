package auth

import (
	"crypto/tls"
	"crypto/x509"
	pemfile "encoding/pem"
	"errors"
	"fmt"
	"slices"
)

// certificateEntry makes a user of the clients whose verified certificate has a name.
type certificateEntry struct {
	Name       string `yaml:"name"`
	CommonName string `yaml:"common_name"`
	SAN        string `yaml:"san"`
	powers     `yaml:",inline"`
}

// certificateName is a name that a certificate has.
type certificateName struct{ commonName, san string }

// certificateUser is an entry with its place in the file.
type certificateUser struct {
	*Identity
	place int
}

func (f *webFile) checkCertificates() error {
	var errs []error
	if len(f.Certificates) > 0 && clientAuths[f.TLS.ClientAuth] < tls.VerifyClientCertIfGiven {
		errs = append(errs, errors.New("client_certificates needs client_auth_type VerifyClientCertIfGiven or RequireAndVerifyClientCert"))
	}
	taken := map[string]bool{"": true}
	for _, t := range f.Tokens {
		taken[t.Name] = true
	}
	seen := map[certificateName]bool{}
	for _, c := range f.Certificates {
		whose := "client_certificates: " + c.Name
		if _, user := f.Hashes[c.Name]; user || taken[c.Name] {
			errs = append(errs, fmt.Errorf("client_certificates: name %q is empty, or a user, token or certificate has it already", c.Name))
		}
		name := certificateName{c.CommonName, c.SAN}
		if (c.CommonName == "") == (c.SAN == "") || seen[name] {
			errs = append(errs, fmt.Errorf("%s needs one of common_name and san, which no other entry has", whose))
		}
		if c.Scopes == nil {
			errs = append(errs, fmt.Errorf("%s needs scopes", whose))
		}
		taken[c.Name] = true
		seen[name] = true
		errs = append(errs, c.check(whose))
	}
	return errors.Join(errs...)
}

// addCertificates reads the users of certificates, and the authorities that vouch for them.
func (s *state) addCertificates(f *webFile, dir string) error {
	if len(f.Certificates) == 0 {
		return nil
	}
	s.certificates = map[certificateName]certificateUser{}
	for i, c := range f.Certificates {
		s.certificates[certificateName{c.CommonName, c.SAN}] = certificateUser{c.identity(c.Name), i}
	}
	rest, err := pem(dir, "client_ca", f.TLS.ClientCAText, f.TLS.ClientCA)
	s.authorities = map[string]bool{}
	for block, rest := pemfile.Decode(rest); block != nil; block, rest = pemfile.Decode(rest) {
		s.authorities[string(block.Bytes)] = true
	}
	return err
}

// Certified returns the user of a client certificate, or ErrMissing. chains are those that the
// handshake has verified. Their authority must still be in the file, because a connection
// outlives a reload. If several entries fit, the first one counts.
func (g *Gate) Certified(chains [][]*x509.Certificate) (*Identity, error) {
	s := g.current.Load()
	if !slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return s.authorities[string(chain[len(chain)-1].Raw)] }) {
		return nobody, ErrMissing
	}
	leaf := chains[0][0]
	user, found := s.certificates[certificateName{commonName: leaf.Subject.CommonName}]
	for _, san := range alternativeNames(leaf) {
		if other, ok := s.certificates[certificateName{san: san}]; ok && (!found || other.place < user.place) {
			user, found = other, true
		}
	}
	if !found {
		return nobody, fmt.Errorf("%w; client_certificates has no entry for the certificate of %.100q", ErrMissing, leaf.Subject.CommonName)
	}
	return user.Identity, nil
}

func alternativeNames(certificate *x509.Certificate) []string {
	names := slices.Concat(certificate.DNSNames, certificate.EmailAddresses)
	for _, ip := range certificate.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range certificate.URIs {
		names = append(names, uri.String())
	}
	return names
}
