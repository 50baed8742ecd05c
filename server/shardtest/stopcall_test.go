package shardtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
)

// A step of a move of keys waits for its log as this call does.
func TestAStopEndsACallThatWaitsForTheLog(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		m := f.member(2)
		m.Shards().Server.Handle("waits", call.Method{Serve: func(ctx context.Context, c *call.Call) error {
			err := c.Send(nil)
			<-ctx.Done()
			time.Sleep(time.Second)
			return errors.Join(err, m.Replica().Log().Barrier(context.Background()))
		}})
		stream, err := f.member(1).Shards().Client.OpenLeader(f.t.Context(), 2, call.Request{Method: "waits"})
		f.must(err)
		defer stream.Close()
		began := time.Now()
		f.stop(2)
		if took := time.Since(began); took < 4*time.Second || took > 15*time.Second {
			t.Errorf("the stop took %s, and the call should wait for 4 s of it", took)
		}
	})
}
