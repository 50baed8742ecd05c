// Package connect makes HTTP clients from what a command is told about a server:
// credentials, certificates and a tenant, all of them in files or the environment,
// so that no secret is seen in a list of processes.
//
// Above: cmd/varve. Below: net/http, internal/intake.
// Concurrency: the clients may be used together; Options belong to one command.
// Read connect.go, then redirect.go and proxy.go for what a reverse proxy may answer.
package connect

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/varve-db/varve/internal/intake"
)

// Options are how a server is reached. The zero value sends no credentials.
type Options struct {
	TokenFile    string
	User         string
	PasswordFile string
	Token        string        // in place of TokenFile
	Password     string        // in place of PasswordFile
	Login        *url.Userinfo // that stood in the server's address
	CAFile       string        // of the server's certificate; default: the machine's
	CertFile     string        // of the client
	KeyFile      string
	Tenant       string
}

// Check refuses credentials that contradict each other or are incomplete. It reads no file.
func (o *Options) Check() error {
	switch {
	case o.Token != "" && o.TokenFile != "" || o.Password != "" && o.PasswordFile != "":
		return errors.New("a secret and a file with one: give one of them")
	case o.hasToken() && o.User != "":
		return errors.New("a token and a user: give one of them")
	case o.Login != nil && (o.hasToken() || o.User != ""):
		return errors.New("a login in the address and another one: give one of them")
	case (o.User == "") != (o.PasswordFile == "" && o.Password == ""):
		return errors.New("a user and a password file go together")
	}
	return nil
}

func (o *Options) hasToken() bool { return o.TokenFile != "" || o.Token != "" }

// Headers returns what every request carries.
func (o *Options) Headers() (http.Header, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	h := http.Header{}
	switch {
	case o.hasToken():
		token, err := readSecret(o.TokenFile, o.Token)
		if err != nil {
			return nil, err
		}
		h.Set("Authorization", "Bearer "+token)
	case o.User != "":
		password, err := readSecret(o.PasswordFile, o.Password)
		if err != nil {
			return nil, err
		}
		h.Set("Authorization", basic(o.User, password))
	case o.Login != nil:
		password, _ := o.Login.Password()
		h.Set("Authorization", basic(o.Login.Username(), password))
	}
	if o.Tenant != "" {
		h.Set("X-Scope-OrgID", o.Tenant)
	}
	return h, nil
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// TLS returns the settings of handshakes; nil where the defaults do.
func (o *Options) TLS() (*tls.Config, error) {
	if o.CAFile == "" && o.CertFile == "" && o.KeyFile == "" {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CAFile != "" {
		text, err := os.ReadFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read certificates: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("read certificates: %s holds none", o.CAFile)
		}
	}
	if o.CertFile != "" || o.KeyFile != "" {
		pair, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("load client certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// Client returns a client whose requests carry the headers, with connections that
// it keeps for the next one, as many as that to a server.
func (o *Options) Client(connections int) (*http.Client, error) {
	headers, err := o.Headers()
	if err != nil {
		return nil, err
	}
	secure, err := o.TLS()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.MaxIdleConnsPerHost = secure, max(connections, 1)
	if len(headers) == 0 {
		return &http.Client{Transport: explained{transport}, CheckRedirect: followSame}, nil
	}
	signer := &signed{headers: headers, next: explained{transport}}
	if info, err := os.Stat(o.TokenFile); err == nil && info.Mode().IsRegular() { // A pipe can be read only once.
		signer.tokenFile = o.TokenFile
	}
	return &http.Client{Transport: signer, CheckRedirect: followNever}, nil
}

// signed adds headers to requests.
type signed struct {
	next      http.RoundTripper
	tokenFile string // It is read for each request, since a token may expire while a command runs.

	mu      sync.Mutex
	headers http.Header
}

// current returns the headers. The last token stays while its file is missing or empty, as it is during a renewal.
func (s *signed) current() http.Header {
	s.mu.Lock()
	defer s.mu.Unlock()
	if token, err := readSecret(s.tokenFile, ""); err == nil && token != "" {
		s.headers = s.headers.Clone()
		s.headers.Set("Authorization", "Bearer "+token)
	}
	return s.headers
}

// RoundTrip implements http.RoundTripper. A header that a request has stays.
func (s *signed) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	for name, values := range s.current() {
		if len(r.Header[name]) == 0 {
			r.Header[name] = values
		}
	}
	return s.next.RoundTrip(r)
}

// readSecret returns the line of a file, or without a path the given secret.
func readSecret(path, given string) (string, error) {
	if path == "" {
		return strings.TrimRight(given, "\r\n"), nil
	}
	text, err := os.ReadFile(path)
	if err == nil {
		text, err = intake.Whole(text)
	}
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	secret := bytes.TrimSpace(text)
	if len(secret) == 0 || bytes.ContainsAny(secret, "\r\n") {
		return "", fmt.Errorf("read secret: %s must hold one line", path)
	}
	return string(secret), nil
}

// PostForm sends a form, with further headers.
func PostForm(ctx context.Context, client *http.Client, address string, header http.Header, form url.Values) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, header)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return client.Do(request)
}
