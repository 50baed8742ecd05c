package keymove

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// leaderWait is how long a stream looks for a shard's leader, and leaderLook lies between two rounds.
	leaderWait, leaderLook = 4 * time.Second, 100 * time.Millisecond
	// silenceLook is how often a stream looks whether its node has fallen silent.
	silenceLook = 250 * time.Millisecond
)

// request brings this node's map to a shard, and returns a call that needs that map.
func (v *Mover) request(ctx context.Context, shard placement.Number, method string, o order) (call.Request, error) {
	o.Revision = v.o.Directory.Logged().Revision
	body, _ := json.Marshal(o) // No field can fail.
	return call.Request{Method: method, Body: body}, v.o.Client.Bring(ctx, shard)
}

// ask makes a call that may be repeated.
func (v *Mover) ask(ctx context.Context, shard placement.Number, method string, o order) error {
	r, err := v.request(ctx, shard, method, o)
	if err == nil {
		_, err = v.o.Client.Leader(ctx, shard, r)
	}
	return err
}

// link is a stream to the leader of a shard's keyspaces. It breaks when that node falls silent.
type link struct {
	*call.Stream
	cut context.CancelCauseFunc
}

// open returns a link whose first frame has been received.
func (v *Mover) open(ctx context.Context, shard placement.Number, method string, o order) (*link, error) {
	r, err := v.request(ctx, shard, method, o)
	if err != nil {
		return nil, err
	}
	last := errors.New("none of its nodes responds")
	for until := time.Now().Add(leaderWait); ; {
		for _, replica := range v.o.Client.Replicas(shard) {
			if replica.Silent {
				continue
			}
			l, err := v.openAt(ctx, shard, replica, r)
			if !errors.Is(err, call.ErrBroken) && !errors.Is(err, call.ErrNotLeader) && !errors.Is(err, call.ErrUnavailable) {
				return l, err
			}
			last = err
		}
		if !time.Now().Before(until) || !sleep.For(ctx, leaderLook) {
			return nil, &call.Unreached{Shard: shard, Last: last}
		}
	}
}

func (v *Mover) openAt(ctx context.Context, shard placement.Number, to call.Replica, r call.Request) (*link, error) {
	ctx, cut := context.WithCancelCause(ctx)
	var look func()
	look = func() {
		switch {
		case ctx.Err() != nil:
		case slices.ContainsFunc(v.o.Client.Replicas(shard), func(r call.Replica) bool { return r.Name == to.Name && r.Silent }):
			cut(fmt.Errorf("%s has fallen silent", to.Name))
		default:
			time.AfterFunc(silenceLook, look)
		}
	}
	look()
	stream, err := v.o.Client.Open(ctx, shard, to.Address, r)
	if err != nil {
		cut(nil)
		return nil, err
	}
	l := &link{stream, cut}
	if _, err := stream.Receive(); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// exchange sends a frame, unless it is nil, and returns the next one if that comes in time.
func (l *link) exchange(frame []byte, within time.Duration) ([]byte, error) {
	defer time.AfterFunc(within, func() { l.cut(fmt.Errorf("no response came in %s", within)) }).Stop()
	if frame != nil {
		if err := l.Send(frame); err != nil {
			return nil, err
		}
	}
	return l.Receive()
}

func (l *link) close() {
	l.Close()
	l.cut(nil)
}
