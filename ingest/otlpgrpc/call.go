package otlpgrpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"google.golang.org/grpc/codes"
)

const (
	exportMethod = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
	grpcType     = "application/grpc"
	protobufType = "application/x-protobuf"
	// Each message follows a prefix: 1 if it is compressed, else 0, and then its length in 4 bytes, big-endian.
	prefixBytes = 5
)

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if kind := r.Header.Get("Content-Type"); r.Method != http.MethodPost || !strings.HasPrefix(kind, grpcType) {
		http.Error(w, "this port accepts only gRPC: send OTLP over HTTP to the HTTP port", http.StatusUnsupportedMediaType)
		return
	}
	stream := http.NewResponseController(w)
	response, failure := s.export(stream, r)
	_ = stream.SetWriteDeadline(deadline(s.options.WriteTimeout)) // HTTP/2 has deadlines.
	h := w.Header()
	h.Set("Content-Type", grpcType)
	h.Set("Grpc-Accept-Encoding", "gzip,deflate,zstd,snappy")
	if failure != nil {
		failure.write(h)
		return
	}
	// Without the flush, net/http would announce a length, and clients of gRPC would not wait for the trailer.
	_ = stream.Flush() // If the client has left, nobody is there to tell.
	_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(response))), response...))
	h.Set(http.TrailerPrefix+"Grpc-Status", "0")
}

func deadline(timeout time.Duration) time.Time {
	if timeout <= 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

// export has the HTTP door serve a call, and returns an ExportMetricsServiceResponse.
func (s *Server) export(stream *http.ResponseController, r *http.Request) ([]byte, *status) {
	if r.URL.Path != exportMethod {
		return nil, &status{code: codes.Unimplemented, message: "Varve stores only metrics, and has no method " + r.URL.Path}
	}
	_ = stream.SetReadDeadline(deadline(s.options.BodyTimeout(0))) // HTTP/2 has deadlines.
	body, compressed, failure := openMessage(r.Body)
	if failure != nil {
		return nil, failure
	}
	_ = stream.SetReadDeadline(deadline(s.options.BodyTimeout(body.left)))

	var response []byte
	err := s.door.ServeConn(s.connOf(r, func(ctx *fasthttp.RequestCtx) {
		s.describe(&ctx.Request.Header, r, compressed)
		ctx.Request.SetBodyStream(body, body.left)
		s.options.Handle(ctx)
		response = bytes.Clone(ctx.Response.Body()) // Body reads and closes one that another node streams.
		if ctx.Response.StatusCode() != fasthttp.StatusOK {
			failure = statusOf(&ctx.Response)
		}
	}))
	switch {
	case err != nil:
		return nil, &status{code: codes.Unavailable, message: err.Error()}
	case body.surplus:
		return nil, &status{code: codes.InvalidArgument, message: errSurplus.Error()}
	}
	return response, failure
}

// describe makes h the header of the HTTP request for a call.
func (s *Server) describe(h *fasthttp.RequestHeader, call *http.Request, compressed bool) {
	h.SetContentType(protobufType)
	for _, name := range s.options.Headers {
		for _, value := range call.Header.Values(name) {
			h.Add(name, value)
		}
	}
	if compressed {
		h.SetContentEncoding(call.Header.Get("Grpc-Encoding"))
	}
}

// message reads the one message of a call.
type message struct {
	from    io.Reader
	left    int  // bytes
	surplus bool // more follows it
}

var errSurplus = errors.New("the call has more than one message")

func openMessage(from io.Reader) (_ *message, compressed bool, _ *status) {
	var prefix [prefixBytes]byte
	_, err := io.ReadFull(from, prefix[:])
	size := binary.BigEndian.Uint32(prefix[1:])
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, false, &status{code: codes.Unavailable, message: "the message did not arrive in time, send it again"}
	case err != nil || prefix[0] > 1:
		return nil, false, &status{code: codes.InvalidArgument, message: "the call has no message of gRPC"}
	case size == 0 && goesOn(from):
		return nil, false, &status{code: codes.InvalidArgument, message: errSurplus.Error()}
	case size > math.MaxInt32:
		return nil, false, &status{code: codes.ResourceExhausted, message: "the message has more than 2 GiB"}
	}
	return &message{from: from, left: int(size)}, prefix[0] == 1, nil
}

// Read implements io.Reader. It holds back the last bytes of a message that another one follows.
func (m *message) Read(p []byte) (n int, err error) {
	if m.surplus {
		return 0, errSurplus
	}
	if m.left == 0 {
		return 0, io.EOF
	}
	n, err = m.from.Read(p[:min(len(p), m.left)])
	m.left -= n
	switch {
	case m.left > 0 && err == io.EOF:
		return n, io.ErrUnexpectedEOF
	case m.left > 0:
		return n, err
	}
	m.surplus = goesOn(m.from)
	if m.surplus {
		return 0, errSurplus
	}
	return n, nil
}

// goesOn reports whether a byte follows. A whole message counts, whatever ends its stream.
func goesOn(r io.Reader) bool {
	n, _ := io.ReadFull(r, make([]byte, 1))
	return n > 0
}
