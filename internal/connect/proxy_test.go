package connect

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWhichRedirectsAreFollowed(t *testing.T) {
	request := func(line string) *http.Request {
		method, address, _ := strings.Cut(line, " ")
		return httptest.NewRequest(method, address, nil)
	}
	for _, c := range []struct {
		from, to string
		followed bool
	}{
		{"GET http://a/-/ready", "GET https://b/varve/-/ready", true},
		{"PUT http://a/k?w=2", "PUT http://b/k?w=2&via=a", true},
		{"PUT http://a/k", "GET https://a/k", false},
		{"GET https://a/k", "GET http://a/k", false},
		{"GET http://a/k", "GET http://a/login", false},
		{"GET http://a/x%2F%2Fk", "GET http://a/x/k", false},
		{"POST http://a/grow?dry_run=true", "POST http://b/grow", false},
	} {
		if err := followSame(request(c.to), []*http.Request{request(c.from)}); (err == nil) != c.followed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestWhatACommandGetsOfAResponse(t *testing.T) {
	const page = "<html><title>Q &amp; A</title></html>"
	for _, c := range []struct {
		status           int
		kind, tag        string
		body, wantedText string
	}{
		{200, "text/html", "", page, `got the web page "Q & A"`},
		{200, "text/html", `"65a1b2c3-25"`, page, "login"},
		{200, "text/html", `W/"60a24181e4000-1f"`, page, page},
		{403, "text/plain", "", page, `sent the web page "Q & A"`},
		{413, "", "", "", "max_size"},
		{413, "application/json", "", `{"error":"too long"}`, "too long"},
		{504, "text/html", "", page, "proxy_read_timeout"},
	} {
		header := http.Header{"Content-Type": {c.kind}, "Etag": {c.tag}}
		reply := &http.Response{StatusCode: c.status, Header: header, Body: io.NopCloser(strings.NewReader(c.body))}
		refused := screen(httptest.NewRequest(http.MethodGet, "/kv/v1/pages/a", nil), reply)
		got, err := io.ReadAll(reply.Body)
		if refused != nil {
			got = fmt.Append(nil, refused)
		}
		if err != nil || !strings.Contains(string(got), c.wantedText) {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}
