package trailer

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/valyala/fasthttp"
)

// served returns the header and the body of a response with one trailer.
func served(t *testing.T, request http.Header, data string) (http.Header, []byte) {
	t.Helper()
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.Set(Header, request.Get(Header))
	promised := Promise(&ctx)
	if err := ctx.Response.Header.AddTrailer("Damaged"); err != nil {
		t.Fatal(err)
	}
	ctx.Response.Header.Set("Damaged", "a day")
	return http.Header{Header: {string(ctx.Response.Header.Peek(Header))}}, promised.Append([]byte(data))
}

func received(header http.Header, from io.Reader) (*http.Response, string, error) {
	reply := &http.Response{Header: header, Body: io.NopCloser(from), Trailer: http.Header{"Damaged": nil}}
	Receive(reply)
	data, err := io.ReadAll(reply.Body)
	return reply, string(data), err
}

func TestTheBodyBringsTheTrailers(t *testing.T) {
	request := http.Header{}
	Ask(request)
	almost := request.Get(Header)[:boundaryBytesMin] + "\r\n"
	for _, data := range []string{"", almost, strings.Repeat("x", bufferBytes-5), strings.Repeat(almost, 4000)} {
		for _, pieces := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			header, sent := served(t, request, data)
			reply, got, err := received(header, pieces(bytes.NewReader(sent)))
			if err != nil || got != data {
				t.Errorf("got %d of %d bytes: %v", len(got), len(data), err)
			}
			if reply.Trailer.Get("Damaged") != "a day" || Absent(reply) {
				t.Errorf("after %d bytes the trailers are %v", len(data), reply.Trailer)
			}
		}
	}
}

func TestEachCutIsAnError(t *testing.T) {
	request := http.Header{}
	Ask(request)
	header, sent := served(t, request, "some data\n")
	for size := range len(sent) {
		if _, _, err := received(header, bytes.NewReader(sent[:size])); err == nil {
			t.Errorf("%q passes as complete", sent[:size])
		}
	}
}

func TestWithoutTheCopy(t *testing.T) {
	header, sent := served(t, http.Header{}, "data")
	reply, got, err := received(header, bytes.NewReader(sent))
	if got != "data" || err != nil || !Absent(reply) {
		t.Errorf("got %q, %v; absent: %t", got, err, Absent(reply))
	}
	reply.Trailer.Set("Damaged", "0")
	if Absent(reply) || Absent(&http.Response{}) {
		t.Error("a trailer that has come, or was not announced, counts as absent")
	}
}
