package connect

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// ErrForeign means that something else than the server has reported a success. Another try will not help.
var ErrForeign = errors.New("the response is not from the server's API: check the address, and whether a proxy asks for a login")

// pageBytesMax is how much of a web page is searched for its title.
const pageBytesMax = 4 << 10

var (
	pageStart = regexp.MustCompile(`(?i)^\s*<(!doctype html|html)`)
	pageTitle = regexp.MustCompile(`(?i)<title[^>]*>([^<]+)`)
	// valueTag begins with a time in microseconds. The tag of a web server's file has one in seconds.
	valueTag = regexp.MustCompile(`"[0-9a-f]{13,}-[0-9a-f]+`)
)

// IsPage reports whether a body with this type and beginning is a web page.
func IsPage(contentType string, start []byte) bool {
	return len(start) > 0 && strings.HasPrefix(contentType, "text/html") || pageStart.Match(start)
}

// screen deals with the responses that a proxy makes itself. A web page with a status of success is ErrForeign.
// A redirect or an error page gets one sentence as its body. It keeps its status, by which callers retry or split a request.
func screen(r *http.Request, reply *http.Response) error {
	if to, err := reply.Location(); err == nil && reply.StatusCode/100 == 3 {
		replaceBody(reply, describeRedirect(to))
		return nil
	}
	contentType := reply.Header.Get("Content-Type")
	succeeded := reply.StatusCode/100 == 2
	if succeeded && (!strings.HasPrefix(contentType, "text/html") || isValue(r, reply)) {
		return nil // It may be a stream, whose first bytes take any time.
	}
	start := peek(reply)
	bare := len(start) == 0 && proxyErrors[reply.StatusCode] != "" // Caddy's errors have no body.
	switch {
	case succeeded && reply.StatusCode != http.StatusNoContent:
		return fmt.Errorf("got %s; %w", describePage(start), ErrForeign)
	case bare || IsPage(contentType, start):
		replaceBody(reply, DescribeError(reply.StatusCode, start))
	}
	return nil
}

// isValue reports whether a response has the value of a key, which may well be a web page.
func isValue(r *http.Request, reply *http.Response) bool {
	if r.Method != http.MethodGet || !strings.Contains(r.URL.Path, "/kv/v1/") {
		return false
	}
	// Either sign will do: the web configuration may replace the policy, and a proxy may remove the tag.
	sandboxed := reply.Header.Get("Content-Security-Policy") == "sandbox"
	return sandboxed || valueTag.MatchString(reply.Header.Get("ETag"))
}

// proxyErrors says what a status means if a proxy sends it.
var proxyErrors = map[int]string{
	http.StatusRequestEntityTooLarge: "a proxy refuses the request as too large: " +
		"raise client_max_body_size in nginx (1 MiB by default), or max_size in Caddy",
	http.StatusRequestURITooLong: "a proxy refuses the address as too long: raise large_client_header_buffers in nginx (8 KiB by default)",
	http.StatusBadGateway:        "a proxy got no usable response from the server: see the proxy's log",
	http.StatusGatewayTimeout: "a proxy stopped waiting, and the server may still carry out the request: " +
		"raise proxy_read_timeout in nginx (60s by default)",
}

// DescribeError puts a proxy's error page into one sentence.
func DescribeError(status int, page []byte) string {
	return cmp.Or(proxyErrors[status], "a proxy or another server sent "+describePage(page))
}

func describePage(start []byte) string {
	title := pageTitle.FindSubmatch(start)
	if title == nil {
		return "a web page"
	}
	return fmt.Sprintf("the web page %.80q", strings.TrimSpace(html.UnescapeString(string(title[1]))))
}

// peek returns the beginning of a body, and leaves it to be read.
func peek(reply *http.Response) []byte {
	in := bufio.NewReaderSize(reply.Body, pageBytesMax)
	start, _ := in.Peek(pageBytesMax) // The status is known either way.
	reply.Body = struct {
		io.Reader
		io.Closer
	}{in, reply.Body}
	return start
}

func replaceBody(reply *http.Response, text string) {
	reply.Body.Close()
	reply.Body, reply.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	reply.Header.Set("Content-Type", "text/plain; charset=utf-8")
}
