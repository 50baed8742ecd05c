package issuer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"github.com/varve-db/varve/internal/intake"
)

const (
	discoveryPath    = "/.well-known/openid-configuration"
	documentBytesMax = 1 << 20
	redirectsMax     = 5
)

// Source says where an issuer's keys come from. The files are optional.
type Source struct {
	Name      string // as in the claim iss; without KeysFile, also the URL for OpenID discovery
	KeysFile  string // a JSON Web Key Set, which replaces discovery
	CAFile    string // the authorities of the issuer's certificate
	TokenFile string // a bearer token that the issuer demands
}

func (s Source) readKeys() ([]key, error) {
	if s.CAFile != "" || s.TokenFile != "" {
		return nil, errors.New("with jwks_file no keys are fetched: remove ca_file and token_file")
	}
	text, err := readText(s.KeysFile)
	if err != nil {
		return nil, fmt.Errorf("jwks_file: %w", err)
	}
	return parseKeys(text)
}

func readText(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return intake.Whole(text)
}

// fetchKeys asks the issuer where its keys are, and gets them.
func (s Source) fetchKeys(ctx context.Context) ([]key, error) {
	c, err := s.client()
	if err != nil {
		return nil, err
	}
	address := strings.TrimSuffix(s.Name, "/") + discoveryPath
	text, err := c.get(ctx, address)
	if err != nil {
		return nil, err
	}
	var found struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(text, &found); err != nil {
		return nil, fmt.Errorf("read %s: %w", address, err)
	}
	if found.Issuer != s.Name {
		return nil, fmt.Errorf("%s names the issuer %.200q, and the configured issuer must equal that", address, found.Issuer)
	}
	if text, err = c.get(ctx, found.Keys); err != nil {
		return nil, fmt.Errorf("jwks_uri: %w", err)
	}
	return parseKeys(text)
}

// client serves one fetch.
type client struct {
	http  http.Client
	token string
	plain bool // The issuer itself has no TLS.
}

// client reads the files anew for each fetch, because Kubernetes replaces them.
func (s Source) client() (*client, error) {
	address, err := url.Parse(s.Name)
	if err != nil {
		return nil, err
	}
	c := &client{plain: address.Scheme == "http"}
	if err := c.checkAddress(address); err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.CAFile != "" {
		text, err := readText(s.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("ca_file: %s has no certificate in PEM", s.CAFile)
		}
	}
	if s.TokenFile != "" {
		text, err := readText(s.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("token_file: %w", err)
		}
		c.token = strings.TrimSpace(string(text))
	}
	c.http.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, DisableKeepAlives: true}
	c.http.CheckRedirect = func(r *http.Request, before []*http.Request) error {
		if len(before) > redirectsMax {
			return fmt.Errorf("more than %d redirects", redirectsMax)
		}
		return c.checkAddress(r.URL)
	}
	return c, nil
}

// checkAddress refuses a URL on whose way somebody could replace the keys.
func (c *client) checkAddress(u *url.URL) error {
	ip, _ := netip.ParseAddr(u.Hostname()) // A name gives the zero address.
	local := ip.IsLoopback() || u.Hostname() == "localhost"
	switch {
	case u.Scheme == "https" && u.Host != "":
	case u.Scheme == "http" && c.plain && local:
	default:
		return fmt.Errorf("keys cannot be fetched safely from %.200q: use https, or jwks_file", u.Redacted())
	}
	return nil
}

func (c *client) get(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if err := c.checkAddress(request.URL); err != nil {
		return nil, err
	}
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds with status %d", address, response.StatusCode)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, documentBytesMax+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", address, err)
	}
	if len(text) > documentBytesMax {
		return nil, fmt.Errorf("%s responds with more than %d bytes", address, documentBytesMax)
	}
	return text, nil
}
