//go:build e2e

package storm

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

// connectEtcd returns a function that has one connection for each node.
func connectEtcd(s *storm) func(*node) *grpc.ClientConn {
	var mu sync.Mutex
	known := map[*node]*grpc.ClientConn{}
	s.t.Cleanup(func() {
		for _, conn := range known {
			conn.Close()
		}
	})
	return func(n *node) *grpc.ClientConn {
		mu.Lock()
		defer mu.Unlock()
		if known[n] == nil {
			again := backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: 200 * time.Millisecond}
			conn, err := grpc.NewClient("passthrough:///"+n.etcd, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
				grpc.WithConnectParams(grpc.ConnectParams{Backoff: again, MinConnectTimeout: requestMax}))
			if err != nil {
				panic(err) // it only checks the options
			}
			known[n] = conn
		}
		return known[n]
	}
}

// etcdKeysDoor puts numbered keys. It also holds a key by a lease, which it renews at all nodes.
func etcdKeysDoor(s *storm) *door {
	const lease, held = 7, "/held"
	connect := connectEtcd(s)
	w := &revisions{acknowledged: map[int64]string{}, watched: make([][]change, len(s.nodes))}
	d := numberedDoor("etcd", 600*time.Millisecond, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			if id%20 == 0 || s.untimed { // under a light load, 20 writes can outlast the lease
				_ = renew(ctx, connect(n), lease) // the end shows whether enough of them worked
			}
			key := "/kept/" + keyOf(id)
			r, err := pb.NewKVClient(connect(n)).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(content(id, smallSize))})
			if err == nil {
				w.acknowledge(r.GetHeader().GetRevision(), key)
			}
			return err
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			r, err := pb.NewKVClient(connect(n)).Range(ctx, &pb.RangeRequest{Key: []byte("/kept/" + keyOf(from)), RangeEnd: []byte("/kept/" + keyOf(from+pageSize))})
			for _, kv := range r.GetKvs() {
				id, err := pair(string(kv.GetKey()), string(kv.GetValue()))
				if err != nil {
					return nil, err
				}
				found = append(found, id)
			}
			return found, err
		},
	})
	d.flags = []string{"--etcd.history=0"}
	d.prepare = func(ctx context.Context, n *node) error {
		_, _ = pb.NewLeaseClient(connect(n)).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: lease, TTL: 60}) // without it the put fails
		_, err := pb.NewKVClient(connect(n)).Put(ctx, &pb.PutRequest{Key: []byte(held), Lease: lease})
		return err
	}
	d.follow = func(ctx context.Context, n *node) error { return w.follow(ctx, connect(n), n.index) }
	figures := d.judge
	d.judge = func() string {
		s.expect("the lease holds its key, and all watchers have all revisions", patience/3, func() error {
			r, err := pb.NewKVClient(connect(s.nodes[0])).Range(s.t.Context(), &pb.RangeRequest{Key: []byte(held)})
			if err != nil {
				return err
			}
			if len(r.GetKvs()) != 1 || r.GetKvs()[0].GetLease() != lease {
				return wrongf("the key of the lease is %v", r.GetKvs())
			}
			return w.compare(r.GetHeader().GetRevision())
		})
		return figures()
	}
	return d
}

func renew(ctx context.Context, conn *grpc.ClientConn, lease int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err == nil {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: lease})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// firstRevision is that of the first write. Each write of the storm changes one key.
const firstRevision = 2

type change struct{ key, value string }

// revisions has what a watcher of all keys has got at each node.
type revisions struct {
	mu           sync.Mutex
	acknowledged map[int64]string // keys
	watched      [][]change       // by node, from firstRevision on
}

func (w *revisions) acknowledge(revision int64, key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged[revision] = key
}

func (w *revisions) follow(ctx context.Context, conn *grpc.ClientConn, at int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	next := int64(firstRevision + len(w.watched[at])) // only this goroutine writes it
	create := &pb.WatchCreateRequest{Key: []byte("/"), RangeEnd: []byte("0"), StartRevision: next}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	for {
		r, err := stream.Recv()
		if r.GetCompactRevision() != 0 {
			return wrongf("revision %d is compacted", next)
		}
		if err != nil || r.GetCanceled() {
			return err
		}
		for _, e := range r.GetEvents() {
			if e.GetKv().GetModRevision() != next {
				return wrongf("it has revision %d, want %d", e.GetKv().GetModRevision(), next)
			}
			next++
			w.mu.Lock()
			w.watched[at] = append(w.watched[at], change{string(e.GetKv().GetKey()), string(e.GetKv().GetValue())})
			w.mu.Unlock()
		}
	}
}

func (w *revisions) compare(last int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, changes := range w.watched {
		if int64(len(changes)) != last-firstRevision+1 {
			return fmt.Errorf("watcher %d has %d events up to revision %d", i+1, len(changes), last)
		}
		if !slices.Equal(changes, w.watched[0]) {
			return wrongf("the watchers 1 and %d have got different events", i+1)
		}
	}
	written := map[change]bool{}
	for _, c := range w.watched[0] {
		if written[c] && c.value != "" {
			return wrongf("%v was written twice", c)
		}
		written[c] = true
	}
	for revision, key := range w.acknowledged {
		if revision > last || w.watched[0][revision-firstRevision].key != key {
			return wrongf("revision %d was acknowledged for %s, and watched otherwise", revision, key)
		}
	}
	return nil
}

// etcdConditionsDoor has all clients contend for a few keys, by transactions that compare values.
func etcdConditionsDoor(s *storm) *door {
	connect := connectEtcd(s)
	return contestedDoor(s, "etcd conditions", 500*time.Millisecond, &registers{width: 3, size: 20, ask: func(ctx context.Context, n *node, q request) (response, error) {
		return askEtcd(ctx, pb.NewKVClient(connect(n)), q)
	}})
}

func askEtcd(ctx context.Context, kv pb.KVClient, q request) (response, error) {
	key := fmt.Append(nil, "/rivals/", q.key)
	switch q.method {
	case http.MethodGet:
		r, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		if len(r.GetKvs()) == 0 {
			return response{status: http.StatusNotFound}, err
		}
		value := string(r.GetKvs()[0].GetValue())
		return response{http.StatusOK, value, value}, err
	case http.MethodDelete:
		_, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})
		return response{status: http.StatusNoContent}, err
	}
	put := &pb.PutRequest{Key: key, Value: []byte(q.value), PrevKv: true}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
	switch q.match {
	case anything:
	case absent:
		txn.Compare = []*pb.Compare{{Key: key, Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}}}
	default:
		txn.Compare = []*pb.Compare{{Key: key, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte(q.tag)}}}
	}
	r, err := kv.Txn(ctx, txn)
	switch {
	case !r.GetSucceeded():
		return response{status: http.StatusPreconditionFailed}, err
	case r.GetResponses()[0].GetResponsePut().GetPrevKv() == nil:
		return response{status: http.StatusCreated, tag: q.value}, nil
	}
	return response{status: http.StatusNoContent, tag: q.value}, nil
}
