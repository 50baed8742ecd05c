package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/connect"
)

// bindReach makes flags of how a server is reached. The login in an address that
// bindAddress has made a flag of goes here, so that no message that names the address
// shows it.
func bindReach(set *pflag.FlagSet, o *connect.Options) {
	set.StringVar(&o.TokenFile, "auth.token-file", "", "file with a bearer token for the server")
	set.StringVar(&o.User, "auth.user", "", "user name for basic auth")
	set.StringVar(&o.PasswordFile, "auth.password-file", "", "file with that user's password")
	set.StringVar(&o.CAFile, "tls.ca-file", "", "CA certificates to verify the server (default: the system's)")
	set.StringVar(&o.CertFile, "tls.cert-file", "", "certificate of this client")
	set.StringVar(&o.KeyFile, "tls.key-file", "", "private key of that certificate")
	set.StringVar(&o.Tenant, "tenant", "", "tenant, sent as X-Scope-OrgID")
	set.VisitAll(func(f *pflag.Flag) {
		if a, ok := f.Value.(*address); ok {
			a.reach = o
		}
	})
}

// bindHeader makes a flag of further headers.
func bindHeader(set *pflag.FlagSet, to *[]string) {
	set.StringArrayVar(to, "header", nil, "HTTP header, as 'Name: value'; the list of processes shows it: give credentials with --auth.token-file or --auth.password-file")
}

// address is the flag of a server's: HTTP is spoken unless it names a scheme.
type address struct {
	to    *string
	path  string           // that a server's address from the environment lacks
	reach *connect.Options // gets the login that the address had
}

func (*address) Type() string     { return "string" }
func (a *address) String() string { return *a.to }

// Set implements pflag.Value.
func (a *address) Set(text string) error {
	u, err := parseAddress(text)
	if err != nil {
		return err
	}
	if a.reach != nil {
		a.reach.Login, u.User = u.User, nil
	}
	*a.to = u.String()
	return nil
}

// parseAddress completes the address of a server.
func parseAddress(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("write it as http://host:port or https://host:port")
	}
	return u, nil
}

// sourceAddress completes the address of a server that an import of a kind reads. Its
// login goes to the headers, unless they have one, so that no report shows it.
func sourceAddress(text, kind string, header http.Header) (string, error) {
	u, err := parseAddress(text)
	if err != nil {
		return "", fmt.Errorf("%w: %q is no address of a server: %w", errUsage, withoutLogin(text), err)
	}
	if kind == "remote-read" && strings.Trim(u.Path, "/") == "" {
		u.Path = "/api/v1/read"
	}
	if header.Get("Authorization") == "" && u.User != nil {
		own, err := (&connect.Options{Login: u.User}).Headers()
		if err != nil {
			return "", err
		}
		header.Set("Authorization", own.Get("Authorization"))
	}
	u.User = nil
	return u.String(), nil
}

// withoutLogin hides the name and password in an address, even in one that is none.
func withoutLogin(text string) string {
	at := strings.LastIndexByte(text, '@')
	if at < 0 {
		return text
	}
	scheme, _, ok := strings.Cut(text, "://")
	if !ok || len(scheme) > at {
		return "***" + text[at:]
	}
	return scheme + "://***" + text[at:]
}

func bindAddress(set *pflag.FlagSet, to *string, usage string) {
	*to = "http://127.0.0.1:7480"
	set.Var(&address{to: to}, "url", usage)
}
