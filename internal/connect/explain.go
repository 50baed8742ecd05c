package connect

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"github.com/varve-db/varve/internal/platform"
)

// explained adds to errors what a person can do about them.
type explained struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (e explained) RoundTrip(r *http.Request) (*http.Response, error) {
	reply, err := e.Transport.RoundTrip(r)
	if err == nil {
		if err := screen(r, reply); err != nil {
			reply.Body.Close()
			return nil, err
		}
		return reply, nil
	}
	advice := ""
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	noTLS, _ := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case string(noTLS.RecordHeader[:]) == "HTTP/":
		advice = fmt.Sprintf("the port speaks HTTP without TLS: write http://%s", r.URL.Host)
	case r.URL.Scheme == "http" && (errors.Is(err, io.EOF) || strings.Contains(err.Error(), "malformed HTTP")):
		advice = fmt.Sprintf("the server closed the connection without a response: if the port speaks HTTPS, write https://%s", r.URL.Host)
	case unknown:
		advice = "name the certificate of its authority with --tls.ca-file"
	case platform.Is(err, syscall.ECONNREFUSED):
		advice = "is a server running there?"
	default:
		return nil, err
	}
	return nil, fmt.Errorf("%w (%s)", err, advice)
}
