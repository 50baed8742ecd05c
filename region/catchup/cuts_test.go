package catchup

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/replica/gaps"
)

// oneTenant is shared with all peers, whose clocks are right.
type oneTenant struct {
	Sharing
	Shard
}

func (oneTenant) Shares(_, _ string) error              { return nil }
func (oneTenant) Named() []string                       { return []string{"a"} }
func (oneTenant) Contact(string) (int64, time.Duration) { return 0, 0 }
func (oneTenant) StoreID() string                       { return "" }

func TestACutFollowsTheLag(t *testing.T) {
	var now time.Time
	queues := map[string]forward.Progress{}
	o := Options{
		Rows: memkv.New(memkv.Options{}), Sharing: oneTenant{}, Shard: oneTenant{}, Label: "region", Now: func() time.Time { return now },
		Delivered: func(peer, _ string) (forward.Progress, bool) { return queues[peer], true },
	}
	o.Link = region.New(region.Options{Name: "eu", Store: o.Rows})
	o.Gaps = gaps.New(gaps.Options{Rows: o.Rows, Group: lead.Alone, Now: o.Now, Log: slog.New(slog.DiscardHandler)})
	tm := (&Service{o: o}).newTerm(t.Context())
	tm.echoes = map[string]echo{"ap": {}, "us": {}}
	for _, step := range []struct {
		now, since, through int64 // seconds
		want                string
	}{
		{114, 1, 100, ""},
		{115, 1, 100, "away true 40"},
		{160, 1, 100, "away false 40"},
		{170, 1, 130, "filling false 70"},
		{290, 1, 130, "away false 70"},
		{300, 1, 299, ""},
		{400, 350, 399, "away false 239"}, // The queue has overflowed, and no job is stored yet.
	} {
		now = time.Unix(step.now, 0)
		queues["ap"] = forward.Progress{Through: now.UnixMilli()}
		queues["us"] = forward.Progress{Since: step.since * 1000, Through: step.through * 1000}
		tm.publish([]standing{{peer: "ap", mark: mark{Have: 90_000}}, {peer: "us", mark: mark{Have: 90_000}}}, true)
		got := ""
		for _, g := range o.Gaps.Board().List().All() {
			got += fmt.Sprint(g.State, " ", g.Quiet, g.Min/1000)
			if text := fmt.Sprint(g.Matchers); text != `[region!~"eu|ap"]` {
				t.Errorf("the matchers are %s", text)
			}
		}
		if got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}

func TestALateMarkLowersNoHave(t *testing.T) {
	s := &Service{o: Options{Rows: memkv.New(memkv.Options{}), Shard: oneTenant{}}, marking: make(chan struct{}, 1)}
	for _, m := range []*mark{{Have: 20}, {Have: 10}, nil} {
		if r, err := s.answerMark(Question{Peer: "us", Mark: m}); err != nil || m == nil && r.Mark.Have != 20 {
			t.Errorf("got %+v, %v", r.Mark, err)
		}
	}
}

// slowOnce holds up its first batch.
type slowOnce struct {
	kv.Store
	used atomic.Bool
}

func (s *slowOnce) Apply(b *kv.Batch, d kv.Durability) error {
	if !s.used.Swap(true) {
		time.Sleep(time.Minute)
	}
	return s.Store.Apply(b, d)
}

func TestTheMarksOfTwoLeadersAtOnceLowerNoHave(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &Service{o: Options{Rows: &slowOnce{Store: memkv.New(memkv.Options{})}, Shard: oneTenant{}}, marking: make(chan struct{}, 1)}
		var both sync.WaitGroup
		for _, have := range []int64{10, 20} {
			both.Go(func() { _, _ = s.answerMark(Question{Peer: "us", Mark: &mark{Have: have}}) })
			time.Sleep(time.Second)
		}
		both.Wait()
		if r, err := s.answerMark(Question{Peer: "us"}); err != nil || r.Mark.Have != 20 {
			t.Errorf("got %+v, %v", r.Mark, err)
		}
	})
}

func TestAPeerThatDiesBetweenItsEchoAndItsHelloIsACut(t *testing.T) {
	now := time.Unix(100, 0)
	o := Options{Rows: memkv.New(memkv.Options{}), Sharing: oneTenant{}, Shard: oneTenant{}, Now: func() time.Time { return now }}
	o.Link = region.New(region.Options{Name: "eu", Store: o.Rows})
	tm := (&Service{o: o}).newTerm(t.Context())
	tm.echoes = map[string]echo{"us": {}}
	now = now.Add(2 * time.Minute)
	for peer, want := range map[string]bool{"us": true, "ap": false} {
		if g, open := tm.firstCut(&standing{peer: peer}, "a"); open != want || g.Quiet {
			t.Errorf("%s: open %v, gap %+v", peer, open, g)
		}
	}
}
