// Package trailer gets the trailers of a streamed response past a proxy that drops them, as nginx does (ADR 0159).
//
// The client sends a random boundary in Header. A server that streams its response repeats that header, and
// ends the body with the boundary and a copy of HTTP's trailer section. Other clients get the body alone.
//
// Above: query/api and keys/api/documents as servers, transfer as the client. Below: net/http and fasthttp.
// Concurrency: the package has no state; a body belongs to one goroutine.
// Read trailer.go for the server's half, then client.go.
package trailer

import "github.com/valyala/fasthttp"

// Header has the boundary after which the body repeats the trailers.
const Header = "Varve-Trailers-After"

// A shorter boundary might occur in the data.
const (
	boundaryBytesMin = 16
	boundaryBytesMax = 70
)

func validBoundary(text string) bool {
	return len(text) >= boundaryBytesMin && len(text) <= boundaryBytesMax
}

// Copy is the promise to end a body with its trailers. The zero value promises nothing.
type Copy struct {
	boundary string
	header   *fasthttp.ResponseHeader
}

// Promise announces the copy if the request asks for it.
func Promise(ctx *fasthttp.RequestCtx) Copy {
	boundary := string(ctx.Request.Header.Peek(Header))
	if !validBoundary(boundary) {
		return Copy{}
	}
	header := &ctx.Response.Header
	header.Set(Header, boundary)
	header.Set(fasthttp.HeaderCacheControl, "no-store") // Another client would take the copy for data.
	return Copy{boundary, header}
}

// Append ends the last block of a body, before any compression. All trailers must be set by then.
func (c Copy) Append(block []byte) []byte {
	if c.boundary == "" {
		return block
	}
	block = append(block, c.boundary...)
	return append(block, c.header.TrailerHeader()...)
}
