package otlpgrpc

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	// A connection's window holds those of all its streams. So calls that wait for their turn
	// cannot block the message of one that has it.
	streamsMax        = 24
	streamWindowBytes = 128 << 10
	// stopMax is how long responses may take to go out when the server ends.
	stopMax = 2 * time.Second
)

// Options connect a Server to the HTTP door. All but TLS have to be set.
type Options struct {
	// Handle serves an HTTP request, and Path is that of OTLP.
	Handle fasthttp.RequestHandler
	Path   string
	// Headers names the metadata that the door gets as headers.
	Headers []string
	// TLS is nil for plain connections. It has to have GetConfigForClient.
	TLS *tls.Config

	HeaderBytesMax                           int
	HeaderTimeout, WriteTimeout, IdleTimeout time.Duration
	// BodyTimeout returns how long a message of some bytes may take to arrive. Zero means no limit, as above.
	BodyTimeout func(bytes int) time.Duration
	Log         *slog.Logger
}

// Server serves the gRPC method of OTLP's metrics.
type Server struct {
	options Options
	http    http.Server
	door    *fasthttp.Server
	head    string // of the HTTP requests
}

type connKey struct{}

// New returns a Server.
func New(o Options) *Server {
	s := &Server{options: o, door: newDoor(), head: "POST " + o.Path + " HTTP/1.1\r\nHost: otlp-grpc\r\nContent-Length: 0\r\n\r\n"}
	s.http = http.Server{
		Handler: http.HandlerFunc(s.serve), Protocols: new(http.Protocols), ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
		MaxHeaderBytes: o.HeaderBytesMax, ReadHeaderTimeout: o.HeaderTimeout, IdleTimeout: o.IdleTimeout,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: streamsMax, MaxReceiveBufferPerStream: streamWindowBytes,
			MaxReceiveBufferPerConnection: streamsMax * streamWindowBytes, MaxReadFrameSize: 16 << 10, WriteByteTimeout: o.WriteTimeout,
		},
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		},
	}
	s.http.Protocols.SetHTTP2(o.TLS != nil)
	s.http.Protocols.SetUnencryptedHTTP2(o.TLS == nil)
	return s
}

// Run serves l until ctx ends. Once draining is closed, it takes no further connections and tells
// its clients to make no further calls.
func (s *Server) Run(ctx context.Context, l net.Listener, draining <-chan struct{}) error {
	if web := s.options.TLS; web != nil {
		l = tls.NewListener(l, offeringHTTP2(web))
	}
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(l) }()
	select {
	case err := <-served:
		return errors.Join(err, s.http.Close())
	case <-draining:
		_ = s.http.Shutdown(ctx) // What is left gets a moment more.
	case <-ctx.Done():
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopMax)
	defer cancel()
	if s.http.Shutdown(last) != nil {
		_ = s.http.Close() // The listener is closed already.
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func offeringHTTP2(web *tls.Config) *tls.Config {
	return &tls.Config{MinVersion: web.MinVersion, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		settings, err := web.GetConfigForClient(hello)
		if settings != nil {
			settings = settings.Clone()
			settings.NextProtos = []string{"h2"}
		}
		return settings, err
	}}
}
