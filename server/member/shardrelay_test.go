package member

import (
	"bufio"
	"strings"
	"sync"
	"testing"

	"github.com/valyala/fasthttp"
)

// fasthttp collects cookies when the headers are first visited. The race detector judges this test.
func TestSeveralShardsGetOneRequestTogether(t *testing.T) {
	var from fasthttp.RequestCtx
	const head = "GET /kv/v1/a HTTP/1.1\r\nHost: node\r\nCookie: a=1\r\nAccept: */*\r\n\r\n"
	if err := from.Request.Header.Read(bufio.NewReader(strings.NewReader(head))); err != nil {
		t.Fatal(err)
	}
	r := Relayed{From: &from, Reading: new(sync.Mutex)}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			request, err := r.request(t.Context(), "shard")
			if err != nil || len(request.Header.Values("Accept")) != 1 || request.Header.Get("Cookie") != "" {
				t.Errorf("%v, %v", request, err)
			}
		})
	}
	all.Wait()
}
