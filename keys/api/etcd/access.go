package etcd

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/varve-db/varve/api"
)

// Users decides who may call.
type Users interface {
	// Refusal says why no call is taken from an address, under a host's name. Empty: calls are taken.
	Refusal(from net.Addr, host string) string
	// NeedsLogin reports whether calls need a token.
	NeedsLogin() bool
	// Login checks a password. It may fail with ErrLoginBusy or Forbidden.
	Login(name, password string, from net.Addr) (Account, error)
	// Find returns an account as it is now. It is called for each call.
	Find(id string) (Account, error)
	// Certified returns the account of a verified client certificate. It is called for each call
	// without a token.
	Certified(chains [][]*x509.Certificate) (Account, error)
}

// Account is who has logged in.
type Account struct {
	ID          string // the same on all nodes
	Fingerprint string // changes with the password
	Rights      api.Rights
}

// Forbidden is the error of right credentials that do not cover keys. The client gets its reason.
type Forbidden struct{ Reason string }

// Error implements error.
func (f Forbidden) Error() string { return f.Reason }

// refusedAs returns the error of etcd that stands for a failed login, unless there is more to tell the client.
func refusedAs(plain, cause error) error {
	if forbidden, ok := errors.AsType[Forbidden](cause); ok {
		return status.Error(codes.PermissionDenied, forbidden.Reason)
	}
	return plain
}

// openToGuests reports whether a call needs no login. Clients ask for the members before they log in.
func openToGuests(method string) bool {
	switch method {
	case pb.Auth_Authenticate_FullMethodName, pb.Auth_AuthStatus_FullMethodName, pb.Cluster_MemberList_FullMethodName,
		healthpb.Health_Check_FullMethodName:
		return true
	}
	return false
}

// neededRights returns what a call needs that is not open to guests.
func neededRights(method string, request any) api.Rights {
	switch method {
	case pb.KV_Range_FullMethodName, pb.Watch_Watch_FullMethodName, pb.Lease_LeaseTimeToLive_FullMethodName,
		pb.Lease_LeaseLeases_FullMethodName, pb.Maintenance_Status_FullMethodName, pb.Maintenance_Alarm_FullMethodName:
		return api.Read
	case pb.Lease_LeaseGrant_FullMethodName, pb.Lease_LeaseRevoke_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName:
		return api.Write
	case leaderMethod, observeMethod:
		return api.Read
	case lockMethod, campaignMethod, proclaimMethod:
		return api.Read | api.Write
	case unlockMethod, resignMethod:
		return api.Write
	case pb.KV_Put_FullMethodName, pb.KV_DeleteRange_FullMethodName:
		return changeRights(request.(interface{ GetPrevKv() bool }))
	case pb.KV_Txn_FullMethodName:
		if rights := txnRights(request.(*pb.TxnRequest)); rights != 0 {
			return rights
		}
		return api.Read
	}
	return api.Admin
}

func changeRights(request interface{ GetPrevKv() bool }) api.Rights {
	if request.GetPrevKv() {
		return api.Read | api.Write
	}
	return api.Write
}

func txnRights(r *pb.TxnRequest) (rights api.Rights) {
	if len(r.GetCompare()) > 0 {
		rights = api.Read
	}
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			switch request := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
				rights |= api.Read
			case *pb.RequestOp_RequestPut:
				rights |= changeRights(request.RequestPut)
			case *pb.RequestOp_RequestDeleteRange:
				rights |= changeRights(request.RequestDeleteRange)
			case *pb.RequestOp_RequestTxn:
				rights |= txnRights(request.RequestTxn)
			}
		}
	}
	return rights
}

// admit returns an error unless the caller may make a call. A stream outlives the expiry of its
// token, as in etcd, so that is judged by when the call has begun.
func (s *Server) admit(ctx context.Context, method string, request any, begun time.Time) error {
	rights, err := s.identify(ctx, method, begun)
	if err != nil || openToGuests(method) {
		return err
	}
	if needed := neededRights(method, request); rights&needed != needed {
		return rpctypes.ErrGRPCPermissionDenied
	}
	return nil
}

// identify returns the caller's rights. It needs only the headers of a call, so it runs before
// the request is read. A guest has no rights.
func (s *Server) identify(ctx context.Context, method string, begun time.Time) (api.Rights, error) {
	if err := s.checkOrigin(ctx); err != nil || openToGuests(method) {
		return 0, err
	}
	if !s.options.Users.NeedsLogin() {
		return api.Read | api.Write | api.Admin, nil
	}
	token := presentedToken(ctx)
	if token != "" {
		return s.verifyToken(ctx, token, begun)
	}
	account, err := s.options.Users.Certified(verifiedChains(ctx))
	if err != nil {
		return 0, refusedAs(rpctypes.ErrGRPCUserEmpty, err)
	}
	return account.Rights, nil
}

// chainsKey gives the calls of the gateway the verified chains of their connection.
type chainsKey struct{}

func verifiedChains(ctx context.Context) [][]*x509.Certificate {
	if p, ok := peer.FromContext(ctx); ok {
		if local, ok := p.LocalAddr.(inflowAddress); ok {
			return local.inflow.chains
		}
	}
	chains, _ := ctx.Value(chainsKey{}).([][]*x509.Certificate)
	return chains
}

// checkOrigin refuses callers whose address may make no call.
func (s *Server) checkOrigin(ctx context.Context) error {
	host := "localhost" // Only the gateway's host counts: a web page cannot speak gRPC.
	if ctx.Value(jsonKey{}) != nil {
		host = strings.Join(metadata.ValueFromIncomingContext(ctx, ":authority"), "")
	}
	if refusal := s.options.Users.Refusal(remoteAddress(ctx), host); refusal != "" {
		return status.Error(codes.PermissionDenied, refusal)
	}
	return nil
}

func presentedToken(ctx context.Context) string {
	for _, field := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if values := metadata.ValueFromIncomingContext(ctx, field); len(values) > 0 {
			return strings.TrimPrefix(values[0], "Bearer ")
		}
	}
	return ""
}

func remoteAddress(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}

type authService struct {
	pb.UnimplementedAuthServer
	*Server
}

// Authenticate implements pb.AuthServer.
func (s authService) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if forwarded(ctx) { // the other node has checked a password, and lacks the secret
		return &pb.AuthenticateResponse{}, s.createSecret(ctx)
	}
	users := s.options.Users
	if !users.NeedsLogin() {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	account, err := users.Login(r.GetName(), r.GetPassword(), remoteAddress(ctx))
	switch {
	case errors.Is(err, ErrLoginBusy):
		return nil, err
	case err != nil:
		return nil, refusedAs(rpctypes.ErrGRPCAuthFailed, err)
	}
	token, err := s.issueToken(ctx, account)
	return &pb.AuthenticateResponse{Header: s.localHeader(), Token: token}, err
}

// AuthStatus implements pb.AuthServer.
func (s authService) AuthStatus(context.Context, *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	return &pb.AuthStatusResponse{Header: s.localHeader(), Enabled: s.options.Users.NeedsLogin(), AuthRevision: 1}, nil
}
