package call_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
)

func TestMethodsEncodeAsReleasesDo(t *testing.T) {
	for want, value := range map[string]any{"": call.None{}, "{}": struct{}{}, "a b": call.Raw("a b"), `"YQ=="`: []byte("a"), `"a"`: "a"} {
		if got, err := call.Encode(value); string(got) != want || err != nil {
			t.Errorf("%#v travels as %q, want %q: %v", value, got, want, err)
		}
	}
}

func TestEachShardAnswersAtTheLeaderOfItsKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := calltest.New(t, placement.Initial())
		first, deposed, heir := nodes.Add(1), nodes.Add(2), nodes.Add(2)
		who := call.JSONMethod[string, string]{Name: "who", At: call.KeysLeader}
		for _, n := range []*calltest.Node{first, deposed, heir} {
			who.Serve(n.Server, func(_ context.Context, greeting string) (string, error) {
				if n == deposed {
					heir.Group.Lead()
					return "", kv.ErrNotLeader
				}
				return greeting + n.Name, nil
			})
		}
		if _, err := who.Ask(t.Context(), first.Client.To(heir.Address), 2, ""); !errors.Is(err, call.ErrNotLeader) {
			t.Errorf("a follower: %v", err)
		}
		names, err := call.Replies(who.AskEach(t.Context(), first.Client.Leader, []placement.Number{3, 2, 1}, "at "))
		if !slices.Equal(names, []string{"", "at n3", "at n1"}) || !errors.Is(err, lead.ErrNoLeader) {
			t.Errorf("%q, %v", names, err)
		}
	})
}

func TestAStreamToALeaderEndsWithItsSilence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := calltest.New(t, placement.Initial())
		gone, leader, caller := nodes.Add(1), nodes.Add(1), nodes.Add(2)
		gone.Stop()
		time.AfterFunc(time.Second, func() { leader.Group.Lead() })
		leader.Server.Handle("m", call.Method{At: call.Leader, Serve: func(ctx context.Context, c *call.Call) error {
			err := c.Send([]byte("open"))
			<-ctx.Done()
			return err
		}})
		s, err := caller.Client.OpenLeader(t.Context(), 1, call.Request{Method: "m"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		time.AfterFunc(time.Minute, func() { leader.Silent.Store(true) })
		if frame, err := s.Receive(); string(frame) != "open" {
			t.Fatalf("%q, %v", frame, err)
		}
		if _, err := s.Receive(); !errors.Is(err, call.ErrBroken) || !leader.Silent.Load() {
			t.Errorf("the stream ended with %v", err)
		}
	})
}

func TestFollowTriesAgainWhenTheMapChanges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := calltest.New(t, placement.Initial()).Add(1)
		next := placement.Initial()
		next.Revision = 1
		time.AfterFunc(time.Millisecond, func() { n.Hear(next) })
		for _, c := range []struct {
			then error
			took time.Duration
		}{{io.EOF, time.Millisecond}, {call.ErrOtherMap, 1020 * time.Millisecond}} {
			began := time.Now()
			err := call.Follow(t.Context(), n, time.Second, func() error {
				if n.Newest() != next {
					return call.ErrOtherMap
				}
				return c.then
			})
			if !errors.Is(err, c.then) || time.Since(began) != c.took {
				t.Errorf("%v after %s, want %v after %s", err, time.Since(began), c.then, c.took)
			}
		}
	})
}
