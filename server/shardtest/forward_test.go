package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/wal"
)

const forwardingFile = `remote_write:
- url: http://127.0.0.241:80/write
  queue_config: {capacity: 100, max_samples_per_send: 50, max_shards: 3, batch_send_deadline: 1s, max_backoff: 1s}
`

// forwarding is a fleet, its strict receiver, and what that has to get.
type forwarding struct {
	*fleet
	receiver forwardtest.Receiver
	away     atomic.Bool
	want     map[string][]forwardtest.Sample
}

func withForwarding(t *testing.T, l layout, test func(f *forwarding)) {
	l.file = forwardingFile
	withFleet(t, l, func(all *fleet) {
		f := &forwarding{fleet: all, want: map[string][]forwardtest.Sample{}}
		listener, err := f.network.Host("receiver", "127.0.0.241").Listen(f.t.Context(), "127.0.0.241:80")
		f.must(err)
		s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if f.away.Load() {
				http.Error(w, "expired", http.StatusUnauthorized)
				return
			}
			f.receiver.ServeHTTP(w, r)
			time.Sleep(150 * time.Millisecond)
		})}
		go func() { _ = s.Serve(listener) }()
		defer s.Close()
		test(f)
	})
}

// send writes a sample to each of 40 series at a leader, as often as a sender would. Pad lengthens their labels.
func (f *forwarding) send(pad int) {
	f.t.Helper()
	var lines strings.Builder
	now := time.Now().UnixMilli()
	for i := range 40 {
		noise := make([]byte, pad/2)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(noise)
		value := fmt.Sprintf("%d-%x", i, noise)
		fmt.Fprintf(&lines, "m{i=%q} %d %d\n", value, i, now)
		name := labels.FromStrings("__name__", "m", "i", value).String()
		f.want[name] = append(f.want[name], forwardtest.Sample{Time: now, Bits: math.Float64bits(float64(i))})
	}
	f.await("a write", func() bool {
		return f.ask(f.leader(1), http.MethodPost, "/api/v1/import/prometheus", lines.String()).code/100 == 2
	})
	time.Sleep(10 * time.Millisecond)
}

func (f *forwarding) flush(nodes ...int) {
	for _, i := range nodes {
		f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
	}
}

func (f *forwarding) destinations(i int) []forward.Status {
	var status struct {
		Data struct{ Destinations []forward.Status }
	}
	_ = json.Unmarshal([]byte(f.get(i, "/api/v1/status/forward").body), &status)
	return status.Data.Destinations
}

// delivered expects the receiver to get all, without a gap.
func (f *forwarding) delivered(shards int) {
	f.t.Helper()
	for until := time.Now().Add(time.Minute); f.receiver.Differs(f.want) != "" && time.Now().Before(until); {
		time.Sleep(500 * time.Millisecond)
	}
	all := f.destinations(f.leader(1))
	if d := f.receiver.Differs(f.want); d != "" || len(all) != shards {
		f.t.Fatalf("%.200s ... %s\n%+v", d, d[max(len(d)-1500, 0):], all)
	}
	for _, s := range all {
		if len(s.Gaps) > 0 {
			f.t.Errorf("%+v", s)
		}
	}
}

// logVoidRecord logs a record of an epoch that has ended, which counts on no replica.
func (f *forwarding) logVoidRecord() {
	leader := f.leader(1)
	replica := f.member(leader).Replica()
	ended := replica.Tail().End().Epoch
	f.flush(leader)
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", "void"))
	b.AddSample(time.Now().UnixMilli(), 0, 1)
	record := new(wal.Encoder).Append([]byte{0}, wal.Header{}, &b, []index.Ref{9999}, []int{0})
	if err := replica.Commit(f.t.Context(), ended, record, nil); !errors.Is(err, tsdb.ErrTurned) {
		f.must(err)
	}
}

func TestForwardingThroughChangesOfLeader(t *testing.T) {
	withForwarding(t, layout{shards: []int{3}}, func(f *forwarding) {
		changes := 3
		if seeds.Long() {
			changes = 20
		}
		f.away.Store(true)
		f.send(0)
		f.logVoidRecord()
		first := f.member(1).Replica().Log().First()
		for i := range changes {
			for range 30 {
				f.send(0)
			}
			f.flush(1, 2, 3)
			f.away.Store(i < 2) // The later leaders are killed while they send.
			time.Sleep(1300 * time.Millisecond)
			leader := f.leader(1)
			f.kill(leader)
			f.away.Store(true)
			f.send(0)
			f.start(leader)
			f.awaitReady(leader)
		}
		f.await("the problem", func() bool { return strings.Contains(f.get(2, "/api/v1/status/cluster").body, "the login was refused") })
		f.away.Store(false)
		f.delivered(1)
		f.await("the cut of what is sent", func() bool { return f.member(1).Replica().Log().First() > first })
	})
}

// The new owner of a series must not overtake the queue of the old one, and a drained shard stays until its queue is sent.
func TestForwardingThroughAGrowAndADrain(t *testing.T) {
	withForwarding(t, layout{shards: []int{1}, spares: 1}, func(f *forwarding) {
		queue := func(writes int) {
			f.away.Store(true)
			for range writes {
				f.send(0)
			}
		}
		queue(40)
		f.grow(1, 1, "replicas=1")
		queue(5)
		f.await("the wait of shard 2", func() bool {
			all := f.destinations(2)
			return len(all) == 2 && all[0].LastError != nil && strings.Contains(all[0].LastError.Text, "shard 1")
		})
		f.away.Store(false)
		f.delivered(2)

		queue(40)
		f.await("the drain", func() bool { return f.ask(1, http.MethodPost, commands+"drain?shard=2", "").code/100 == 2 })
		f.await("the end of its holds", func() bool { return len(f.current().Gives(2)) == 0 })
		queue(5)
		time.Sleep(10 * time.Second)
		f.contains("the drained shard", f.sharding(1), "has yet to send its queue")
		f.away.Store(false)
		f.await("the end of shard 2", func() bool { return f.current().Shard(2).State == placement.Ended })
		f.delivered(1)
	})
}

func TestALeaderWithAGapHandsOver(t *testing.T) {
	l := layout{shards: []int{3}, flagsOf: map[int][]string{1: {"--forward.max-queue-bytes=1MiB"}}}
	withForwarding(t, l, func(f *forwarding) {
		f.away.Store(true)
		for i := range 2 {
			f.send(30_000)
			time.Sleep(time.Duration(1-i) * time.Minute) // The log is cut between minutes.
			f.flush(1)
		}
		f.await("another leader", func() bool { return f.leader(1) != 1 })
		f.away.Store(false)
		f.delivered(1)
		f.await("n1 to stand again", func() bool { return len(f.member(1).Abstains()) == 0 })
	})
}

// Both nodes have the single one as their destination. The agent's samples arrive, and its own do not go round.
func TestAnAgentForwardsToAStoreThatRefusesItself(t *testing.T) {
	l := layout{shards: []int{1}, reference: true, flagsOf: map[int][]string{1: {"--agent"}}}
	l.file = "global: {external_labels: {site: a}}\nremote_write: [{url: 'http://127.0.0.200:7480/api/v1/write', " +
		"protobuf_message: io.prometheus.write.v2.Request}]"
	withFleet(t, l, func(f *fleet) {
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", "m 7\n")
		time.Sleep(20 * time.Second)
		f.contains("query", f.get(reference, instant("m", time.Now())), `"site":"a"`, `"7"`)
		f.contains("status", f.get(reference, "/api/v1/status/forward"), `"failing"`, "its remote_write points at it")
		f.contains("keys of an agent", f.get(1, "/kv/spaces").code, "404")
		f.contains("settings of an agent", f.get(1, "/api/v1/status/flags"), `"retention.time":"2h"`)

		// A store that was served as a database may have history.
		f.stop(1)
		f.layout.flagsOf[1] = []string{"--storage.partition-width=2h"}
		f.restart(1)
		f.stop(1)
		f.layout.flagsOf[1] = []string{"--agent"}
		f.start(1)
		f.contains("an agent on a database", f.failure(1), "was not begun with --agent")
	})
}
