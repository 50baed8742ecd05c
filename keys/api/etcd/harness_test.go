package etcd

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/mvcc"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s ends with %v, want %v", what, got, want)
	}
}

// users has the password "secret" for all. Without rights, no login is needed.
type users struct {
	rights   atomic.Pointer[map[string]api.Rights]
	rehashed atomic.Bool
	refusal  string
}

func (u *users) Refusal(net.Addr, string) string { return u.refusal }

func (u *users) NeedsLogin() bool { return u.rights.Load() != nil }

func (u *users) Login(name, password string, _ net.Addr) (Account, error) {
	if password != "secret" {
		return Account{}, errors.New("wrong password")
	}
	return u.Find(name)
}

func (u *users) Certified([][]*x509.Certificate) (Account, error) {
	return Account{}, errors.New("no certificate")
}

func (u *users) Find(name string) (Account, error) {
	rights, known := (*u.rights.Load())[name]
	if !known {
		return Account{}, errors.New("no such user")
	}
	return Account{ID: name, Fingerprint: strconv.FormatBool(u.rehashed.Load()), Rights: rights}, nil
}

// node is a running Server with a client. Connections are pipes, so tests can use virtual time.
type node struct {
	*Server
	pb.KVClient
	t    testing.TB
	conn *grpc.ClientConn
	// dial opens a connection to serve, which ends with the test.
	dial func(serve func(context.Context, net.Conn)) net.Conn
	stop func()
}

func newRows() *txn.Store { return txn.New(memkv.New(memkv.Options{}), nil, txn.Options{}) }

func start(t testing.TB, o Options) *node {
	return startOn(t, mvcc.New(newRows(), mvcc.Options{}), o)
}

func startOn(t testing.TB, store *mvcc.Store, o Options) *node {
	if o.Users == nil {
		o.Users = &users{}
	}
	n := &node{Server: New(store, o), t: t}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	n.dial = func(serve func(context.Context, net.Conn)) net.Conn {
		near, far := net.Pipe()
		go func() {
			serve(t.Context(), far)
			_ = far.Close()
		}()
		return near
	}
	var err error
	n.conn, err = grpc.NewClient("passthrough:///client.test:2379", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return n.dial(n.ServeConn), nil }))
	must(t, err)
	n.KVClient, n.stop = pb.NewKVClient(n.conn), func() { cancel(); running.Wait() }
	t.Cleanup(func() {
		must(t, n.conn.Close())
		n.stop()
	})
	return n
}

func (n *node) put(key, value string) int64 {
	n.t.Helper()
	response, err := n.Put(n.t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	must(n.t, err)
	return response.GetHeader().GetRevision()
}

func putOp(key, value string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}}
}

func txnOp(success, failure []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: success, Failure: failure}}}
}
