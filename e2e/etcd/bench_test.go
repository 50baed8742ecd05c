package etcd

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// processorMicros returns the user and system time of the process so far.
func (s *server) processorMicros() (sum float64) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.process.Pid()))
	must(s.t, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.ParseFloat(field, 64)
		must(s.t, err)
		sum += ticks * 10_000
	}
	return sum
}

const benchKeys = 10_000

func benchKey(n int) string { return fmt.Sprintf("/bench/%05d", n*7919%benchKeys) }

type benchLoad struct {
	name           string
	calls, clients int
	op             func(n int) clientv3.Op
}

// micros returns the processor time that the server takes for a call.
func (l benchLoad) micros(ctx context.Context, s *server, c *clientv3.Client) float64 {
	before := s.processorMicros()
	var clients sync.WaitGroup
	for first := range l.clients {
		clients.Go(func() {
			for n := first; n < l.calls; n += l.clients {
				if _, err := c.Do(ctx, l.op(n)); err != nil {
					s.t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	return (s.processorMicros() - before) / float64(l.calls)
}

// BenchmarkProcessorTime compares single nodes, with 10,000 keys of 256 bytes. Use -benchtime 1x.
func BenchmarkProcessorTime(b *testing.B) {
	reference, varve := startEtcd(b), startVarve(b)
	theirs, ours, value := connect(b, reference), connect(b, varve), strings.Repeat("v", 256)
	put := func(n int) clientv3.Op { return clientv3.OpPut(benchKey(n), value) }
	for _, l := range []benchLoad{
		{"put/clients=32", 2 * benchKeys, 32, put},
		{"put/clients=1", 2000, 1, put},
		{"get/clients=32", 2 * benchKeys, 32, func(n int) clientv3.Op { return clientv3.OpGet(benchKey(n)) }},
		{"range100/clients=32", 2000, 32, func(n int) clientv3.Op { return clientv3.OpGet(benchKey(n)[:10], clientv3.WithPrefix()) }},
	} {
		b.Run(l.name, func(b *testing.B) {
			b.ReportMetric(l.micros(b.Context(), reference, theirs), "etcd-µs/call")
			b.ReportMetric(l.micros(b.Context(), varve, ours), "varve-µs/call")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkProcessorTimeOfEvents sends 50 puts to each of 2,000 watchers. Use -benchtime 1x.
func BenchmarkProcessorTimeOfEvents(b *testing.B) {
	const watchers, puts = 2000, 50
	for name, s := range map[string]*server{"etcd": startEtcd(b), "varve": startVarve(b)} {
		c, watches := connect(b, s), make([]clientv3.WatchChan, watchers)
		for i := range watches {
			watches[i] = c.Watch(b.Context(), "/config/", clientv3.WithPrefix())
		}
		before := s.processorMicros()
		for range puts {
			_, err := c.Put(b.Context(), "/config/route", strings.Repeat("v", 256))
			must(b, err)
			for _, watch := range watches {
				if response := <-watch; len(response.Events) != 1 {
					b.Fatalf("a watcher gets %+v", response)
				}
			}
		}
		b.ReportMetric((s.processorMicros()-before)/watchers/puts, name+"-µs/event")
	}
	b.ReportMetric(0, "ns/op")
}
