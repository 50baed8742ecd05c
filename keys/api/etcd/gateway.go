package etcd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
)

// gatewayMethods are the calls by their path behind /v3/.
var gatewayMethods = map[string]string{
	"kv/range":               pb.KV_Range_FullMethodName,
	"kv/put":                 pb.KV_Put_FullMethodName,
	"kv/deleterange":         pb.KV_DeleteRange_FullMethodName,
	"kv/txn":                 pb.KV_Txn_FullMethodName,
	"kv/compaction":          pb.KV_Compact_FullMethodName,
	"watch":                  pb.Watch_Watch_FullMethodName,
	"lease/grant":            pb.Lease_LeaseGrant_FullMethodName,
	"lease/keepalive":        pb.Lease_LeaseKeepAlive_FullMethodName,
	"lease/revoke":           pb.Lease_LeaseRevoke_FullMethodName,
	"kv/lease/revoke":        pb.Lease_LeaseRevoke_FullMethodName,
	"lease/timetolive":       pb.Lease_LeaseTimeToLive_FullMethodName,
	"kv/lease/timetolive":    pb.Lease_LeaseTimeToLive_FullMethodName,
	"lease/leases":           pb.Lease_LeaseLeases_FullMethodName,
	"kv/lease/leases":        pb.Lease_LeaseLeases_FullMethodName,
	"lock/lock":              lockMethod,
	"lock/unlock":            unlockMethod,
	"election/campaign":      campaignMethod,
	"election/proclaim":      proclaimMethod,
	"election/leader":        leaderMethod,
	"election/observe":       observeMethod,
	"election/resign":        resignMethod,
	"cluster/member/list":    pb.Cluster_MemberList_FullMethodName,
	"maintenance/status":     pb.Maintenance_Status_FullMethodName,
	"maintenance/alarm":      pb.Maintenance_Alarm_FullMethodName,
	"maintenance/defragment": pb.Maintenance_Defragment_FullMethodName,
	"auth/authenticate":      pb.Auth_Authenticate_FullMethodName,
	"auth/status":            pb.Auth_AuthStatus_FullMethodName,
}

// httpStatuses are those of etcd's gateway. Other codes are answered with 500.
var httpStatuses = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.FailedPrecondition: http.StatusBadRequest, codes.OutOfRange: http.StatusBadRequest,
	codes.Unauthenticated: http.StatusUnauthorized, codes.PermissionDenied: http.StatusForbidden, codes.NotFound: http.StatusNotFound,
	codes.Canceled: http.StatusRequestTimeout, codes.ResourceExhausted: http.StatusTooManyRequests, codes.Unimplemented: http.StatusNotImplemented,
	codes.Unavailable: http.StatusServiceUnavailable, codes.DeadlineExceeded: http.StatusGatewayTimeout,
}

// A client has to read each sendBytes of a unary call's answer within sendMax.
const (
	sendBytes = 256 << 10
	sendMax   = 30 * time.Second
)

// gateway serves the calls as JSON over HTTP/1.1.
type gateway struct {
	*Server
	calls  map[string]func(context.Context, *exchange) // by method
	opener intake.Opener
	// serving is held for reading by each request, so that wait can find the last one.
	serving sync.RWMutex
}

func newGateway(s *Server) *gateway {
	g := &gateway{Server: s, calls: map[string]func(context.Context, *exchange){}}
	s.register(g)
	return g
}

// RegisterService implements grpc.ServiceRegistrar.
func (g *gateway) RegisterService(description *grpc.ServiceDesc, service any) {
	prefix := "/" + description.ServiceName + "/"
	for _, m := range description.Methods {
		g.calls[prefix+m.MethodName] = func(ctx context.Context, e *exchange) {
			if err := g.readBody(ctx, e, prefix+m.MethodName); err != nil {
				e.fail(err, false)
				return
			}
			response, err := m.Handler(service, ctx, e.decodeOnly, g.clientCall)
			if err == nil {
				err = e.answer(response)
			}
			e.fail(err, false)
		}
	}
	for _, m := range description.Streams {
		info := &grpc.StreamServerInfo{FullMethod: prefix + m.StreamName}
		g.calls[info.FullMethod] = func(ctx context.Context, e *exchange) {
			if err := g.readBody(ctx, e, info.FullMethod); err != nil {
				e.fail(err, !errors.Is(err, rpctypes.ErrGRPCRequestTooLarge))
				return
			}
			e.context = func() context.Context { return ctx }
			e.fail(g.clientStream(service, e, info, m.Handler), true)
		}
	}
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.serving.RLock()
	defer g.serving.RUnlock()
	w.Header().Set("Content-Type", "application/json")
	e, ctx := &exchange{client: w, request: r}, callContext(r)
	defer func() { e.account.Close() }()
	// The deadline also holds for a body that is only discarded. Only writers of tests have none.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(greetingMax))
	if sleep.Ended(g.stopping) {
		e.fail(rpctypes.ErrGRPCStopped, false)
		return
	}
	if g.serveProbe(ctx, w, r) {
		return
	}
	version, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	call := g.calls[gatewayMethods[path]]
	var err error
	switch {
	case version != "v3" && version != "v3beta" && version != "v3alpha":
		err = status.Error(codes.NotFound, "this port serves etcd's API below /v3/, and /version and /health")
	case call == nil:
		err = status.Errorf(codes.Unimplemented, "Varve does not implement %.100q", r.URL.Path)
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		writeJSON(w, http.StatusMethodNotAllowed, errorBody(status.New(codes.Unimplemented, "calls have to use POST")))
		return
	default:
		call(ctx, e)
	}
	e.fail(err, false)
}

// wait returns once the requests in progress have ended.
func (g *gateway) wait() {
	g.serving.Lock()
	defer g.serving.Unlock()
}

// jsonKey marks the context of a call of the gateway.
type jsonKey struct{}

// callContext gives a request the peer and metadata that a gRPC call has.
func callContext(r *http.Request) context.Context {
	md := metadata.MD{":authority": {r.Host}}
	for header, field := range map[string]string{
		"Authorization": rpctypes.TokenFieldNameSwagger, "Grpc-Metadata-Token": rpctypes.TokenFieldNameGRPC,
		"Grpc-Metadata-Hasleader": rpctypes.MetadataRequireLeaderKey,
	} {
		if value := r.Header.Get(header); value != "" {
			md.Set(field, value)
		}
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero value is no loopback address
	ctx := context.WithValue(r.Context(), jsonKey{}, true)
	return peer.NewContext(metadata.NewIncomingContext(ctx, md), &peer.Peer{Addr: net.TCPAddrFromAddrPort(from)})
}

// readBody checks the caller's token, and then reads all requests of a call, also those of a stream.
func (g *gateway) readBody(ctx context.Context, e *exchange, method string) (err error) {
	defer func() {
		if err = toStatus(err); err != nil {
			g.metrics.count(method, err)
		}
	}()
	if _, err := g.identify(ctx, method, g.options.Now()); err != nil {
		return err
	}
	most := g.options.RequestBytesMax/3*4 + envelopeBytes // bytes are in base64
	if openToGuests(method) {
		most = guestBytesMax
	}
	body, err := g.readAll(ctx, e, e.request.Body, 2*most)
	if err != nil {
		return err
	}
	_ = http.NewResponseController(e.client).SetReadDeadline(time.Time{}) // only writers of tests have no deadlines
	text, err := g.opener.OpenCharged(bytes.NewReader(body), g.options.RequestMemory.Lasting())
	if err != nil {
		return unreadable(err)
	}
	defer text.Close()
	if body, err = g.readAll(ctx, e, text, most); err != nil {
		return err
	}
	e.requests = json.NewDecoder(bytes.NewReader(body))
	// The decoder, the raw message and the decoded one each have a copy.
	if err := g.charge(ctx, e, 3*len(body)+messageBytes*bytes.Count(body, []byte("{"))); err != nil {
		return err
	}
	e.account.Settle()
	return nil
}

// readAll charges its buffer before each growth.
func (g *gateway) readAll(ctx context.Context, e *exchange, from io.Reader, most int) ([]byte, error) {
	all := make([]byte, 0, bytes.MinRead)
	for {
		n, err := from.Read(all[len(all):cap(all)])
		all = all[:len(all)+n]
		switch {
		case len(all) > most:
			return nil, rpctypes.ErrGRPCRequestTooLarge
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, unreadable(err)
		case len(all) == cap(all):
			more := min(len(all), most+1-len(all))
			if err := g.charge(ctx, e, more); err != nil {
				return nil, err
			}
			all = append(make([]byte, 0, len(all)+more), all...)
		}
	}
}

func unreadable(err error) error {
	if _, tooLarge := errors.AsType[*memory.TooLargeError](err); tooLarge || errors.Is(err, memory.ErrBusy) {
		return err
	}
	return status.Errorf(codes.InvalidArgument, "read the request: %v", err)
}

// charge counts more memory of a request, and may wait for it.
func (g *gateway) charge(ctx context.Context, e *exchange, bytes int) error {
	if e.bytes += bytes; e.bytes <= unchargedBytes {
		return nil
	}
	if e.account == nil {
		e.account = g.options.RequestMemory.Open(ctx.Done())
	}
	return e.account.Take(int64(e.bytes) - e.account.Held())
}

// exchange is one call of the gateway. It is a grpc.ServerStream whose headers nobody uses.
type exchange struct {
	grpc.ServerStream
	client   http.ResponseWriter
	request  *http.Request
	bytes    int             // that the request holds
	account  *memory.Account // nil while that is little
	requests *json.Decoder
	context  func() context.Context
	answered bool
}

// Context implements grpc.ServerStream.
func (e *exchange) Context() context.Context { return e.context() }

// RecvMsg implements grpc.ServerStream. It ignores unknown fields, as etcd does.
func (e *exchange) RecvMsg(request any) error {
	var text json.RawMessage
	err := e.requests.Decode(&text)
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, request.(proto.Message))
	}
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the request is not the JSON of this call (keys and values are in base64): %.300v", err)
	}
	return nil
}

// decodeOnly reads the request of a unary call, which may be empty.
func (e *exchange) decodeOnly(request any) error {
	if err := e.RecvMsg(request); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// SendMsg implements grpc.ServerStream.
func (e *exchange) SendMsg(response any) error {
	text, err := encodeResponse(`{"result":`, response, "}\n")
	if err != nil {
		return err
	}
	if !e.answered {
		e.client.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events of a watch back.
	}
	e.answered = true
	if _, err := e.client.Write(text); err != nil {
		return err
	}
	return http.NewResponseController(e.client).Flush()
}

// answer ends a unary call. A client that does not read must not keep the answer's memory.
func (e *exchange) answer(response any) error {
	text, err := encodeResponse("", response, "")
	if err != nil {
		return err
	}
	e.answered = true
	for part := range slices.Chunk(text, sendBytes) {
		_ = http.NewResponseController(e.client).SetWriteDeadline(time.Now().Add(sendMax)) // only writers of tests have no deadlines
		if _, err := e.client.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func encodeResponse(before string, response any, after string) ([]byte, error) {
	loose, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(response.(proto.Message))
	text := bytes.NewBufferString(before)
	if err == nil {
		err = json.Compact(text, loose) // protojson adds spaces at random
	}
	if err != nil {
		return nil, fmt.Errorf("encode response: %w", err)
	}
	return append(text.Bytes(), after...), nil
}

// fail sends an error, if there is one. It has the fields of old and new releases of etcd.
func (e *exchange) fail(err error, stream bool) {
	if err == nil {
		return
	}
	s := status.Convert(toStatus(err))
	code, body := cmp.Or(httpStatuses[s.Code()], http.StatusInternalServerError), errorBody(s)
	if stream {
		body = map[string]any{"error": map[string]any{
			"code": s.Code(), "grpc_code": s.Code(), "message": s.Message(), "http_code": code, "http_status": http.StatusText(code),
		}}
	}
	if !e.answered {
		e.client.WriteHeader(code)
	}
	_ = json.NewEncoder(e.client).Encode(body) // the client may have left
}

func errorBody(s *status.Status) map[string]any {
	return map[string]any{"error": s.Message(), "code": s.Code(), "message": s.Message()}
}

func writeJSON(w http.ResponseWriter, code int, body any) {
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // the client may have left
}
