package connect

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
)

const redirectsMax = 10

// followNever is for requests with credentials, which another server must not see.
func followNever(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// followSame follows a redirect only if it leads to the same request at another address.
func followSame(next *http.Request, before []*http.Request) error {
	first, last := before[0], before[len(before)-1]
	leavesTLS := last.URL.Scheme == "https" && next.URL.Scheme != "https"
	if leavesTLS || len(before) >= redirectsMax || !sameRequest(first, next) {
		return http.ErrUseLastResponse
	}
	return nil
}

func sameRequest(first, next *http.Request) bool {
	if next.Method != first.Method { // After 301, 302 and 303, net/http would read instead of writing.
		return false
	}
	parameters := next.URL.Query()
	for name, values := range first.URL.Query() {
		if !slices.Equal(values, parameters[name]) { // It may be a filter, or dry_run.
			return false
		}
	}
	// A prefix may change, but another end is a login page or another key. Remote read and write may have any path.
	anyPath := first.Header.Get("Content-Encoding") == "snappy"
	return anyPath || path.Base(next.URL.EscapedPath()) == path.Base(first.URL.EscapedPath())
}

// describeRedirect leaves out the login and the parameters of the new address, which may be secrets.
func describeRedirect(to *url.URL) string {
	shown := url.URL{Scheme: to.Scheme, Host: to.Host, Path: to.Path, RawPath: to.RawPath}
	return fmt.Sprintf("the request was redirected to %s and not carried out: give the server's final address, or credentials", &shown)
}
