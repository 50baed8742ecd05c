package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/member"
)

func TestARelayKeepsTheHeadersOfEventsAndTrailers(t *testing.T) {
	r := &shardRelay{clients: watch.New(watch.Options{Every: readersLook}), streams: sse.New(sse.Options{}), requests: t.Context()}
	defer r.streams.Close()
	shard := func(_ context.Context, request *member.Relayed) (*http.Response, error) {
		response := &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(strings.NewReader("id: 7\n\n"))}
		if string(request.From.Path()) == "/watch" {
			response.Header = http.Header{"Content-Type": {"text/event-stream"}, "Varve-Position": {"7"}}
		} else {
			response.Trailer = http.Header{"Varve-Damaged": {"2"}}
		}
		return response, nil
	}
	listener := fasthttputil.NewInmemoryListener()
	served := make(chan error)
	go func() { served <- fasthttp.Serve(listener, func(ctx *fasthttp.RequestCtx) { r.to(ctx, 2, shard) }) }()
	defer func() {
		listener.Close()
		if err := <-served; err != nil {
			t.Log(err)
		}
	}()
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return listener.Dial() },
	}}
	for path, want := range map[string]string{"/watch": "7", "/export": "2"} {
		response, err := client.Get("http://node" + path)
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if got := response.Header.Get("Varve-Position") + response.Trailer.Get("Varve-Damaged"); got != want || err != nil {
			t.Errorf("%s has the headers %v and the trailers %v: %v", path, response.Header, response.Trailer, err)
		}
	}
}
