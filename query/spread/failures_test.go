package spread

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/query"
)

// askEven returns the value of an instant query at the time 100, and the warnings of its views.
func askEven(t *testing.T, n *Node, o query.Options, r query.Request) (value float64, warnings annotations.Annotations, _ error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	s := n.Source(ctx, Request{})
	defer s.Close()
	r.Start = time.UnixMilli(100)
	r.Lookback = 100 * time.Millisecond
	err := s.Run(func() error {
		result, err := query.New(o).Run(ctx, s, r)
		if err != nil {
			return err
		}
		defer result.Close()
		value = result.Value.(promql.Vector)[0].F
		return nil
	})
	return value, s.Views().Warnings(), err
}

func damage() annotations.Annotations {
	return annotations.Annotations{"damaged": errors.New("damaged")}
}

func TestAPushedPartLeavesAReplicaThatFails(t *testing.T) {
	// With the later bound the coordinator's shard evaluates all slots, and pulls from the other.
	for _, before := range []int64{3, 90} {
		for name, bad := range map[string]*evenReplica{
			"frozen":  {series: 20, samples: 100, value: 9, freezes: true},
			"damaged": {series: 20, samples: 100, value: 9, warnings: damage()},
		} {
			first := &evenReplica{}
			n := evenNodes(t, halvedMap(t, before), first, bad, &evenReplica{series: 20, samples: 100, value: 1})
			got, warnings, err := askEven(t, n, query.Options{}, query.Request{Query: "max(m)"})
			if before == 90 && name == "damaged" {
				if err != nil || got != 1 && len(warnings) == 0 {
					t.Errorf("a pull from a damaged replica: %v without a warning, %v", got, err)
				}
			} else if got != 1 || len(warnings) > 0 || err != nil {
				t.Errorf("bound %d, %s: got %v, %v, %v", before, name, got, warnings, err)
			}
			if first.open.Load() != 0 {
				t.Errorf("bound %d, %s: %d snapshots are open", before, name, first.open.Load())
			}
		}
	}
}

func TestAReplicaSendsNoMoreSeriesThanTheLimit(t *testing.T) {
	var reads atomic.Int64
	n := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{series: 40, samples: 100, reading: func() { reads.Add(1) }})
	_, _, err := askEven(t, n, query.Options{SeriesMax: 5}, query.Request{Query: "max(m)", Reference: true})
	limit, ok := errors.AsType[*query.LimitError](err)
	if !ok || limit.Max != 5 || limit.Subject == "" || reads.Load() > 0 {
		t.Errorf("got %v after %d reads", err, reads.Load())
	}
}

func TestAPanicOfAReadSparesTheReplica(t *testing.T) {
	var panicked atomic.Bool
	n := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{series: 9, reading: func() {
		if !panicked.Swap(true) {
			panic("a bug")
		}
	}})
	for _, want := range []string{"internal error", "<nil>"} { // The second read needs the slot of the first.
		s := n.Source(t.Context(), Request{})
		if err := readEven(t.Context(), s, false, func(bool, *chunks.Columns) {}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		s.Close()
	}
}

// The coordinator starts again after ErrUnavailable, and passes other errors on to its client.
func TestAReplicaThatStopsIsUnavailable(t *testing.T) {
	n := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{})
	v, _, err := n.open(t.Context(), n.options.Directory.Logged().Version, opening{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.release()
	var method call.Method
	n.options.Serve = func(_ string, m call.Method) { method = m }
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	n.Handle("stopped", func(ctx context.Context, _ *View, _ []byte, _ func([]byte) error) error {
		stop()
		return ctx.Err()
	})
	err = method.Serve(ctx, &call.Call{Request: call.Request{Body: binary.BigEndian.AppendUint64(nil, v.id)}})
	if !errors.Is(err, call.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestExemplarsLeaveAReplicaWithDamage(t *testing.T) {
	n := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{warnings: damage()}, &evenReplica{series: 20})
	s := n.Source(t.Context(), Request{})
	defer s.Close()
	found := 0
	err := s.Run(func() error {
		list, err := exemplarQuerier{t.Context(), s.views}.Select(0, 100)
		found = len(list)
		return err
	})
	if found == 0 || err != nil {
		t.Errorf("%d series, %v", found, err)
	}
}

func TestAShardThatLacksADeletionCausesAWarning(t *testing.T) {
	for done, want := range []bool{true, false} {
		n := evenNodes(t, halvedMap(t, 3), &evenReplica{deletions: 1}, &evenReplica{series: 20, samples: 100, deletions: uint64(done)})
		_, warnings, err := askEven(t, n, query.Options{}, query.Request{Query: "max(m)"})
		if err != nil || strings.Contains(fmt.Sprint(warnings), "shard 2 has yet to carry out a deletion") != want {
			t.Errorf("after %d deletions: %v, %v", done, warnings, err)
		}
	}
}
