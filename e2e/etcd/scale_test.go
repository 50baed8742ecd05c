package etcd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// scale takes one server through the phases of BenchmarkScale.
type scale struct {
	b        *testing.B
	server   *server
	client   *clientv3.Client
	keys     int
	revision int64 // before the first put
}

func scaleKey(n int) string { return fmt.Sprintf("/scale/%08d", n) }

// BenchmarkScale prints the server's processor time for each unit of work, and its peak memory.
// VARVE_KEYS sets the size: as many keys and revisions, a hundredth of watchers and a twentieth
// of leases. VARVE_ETCD=1 measures etcd. Use -benchtime 1x.
func BenchmarkScale(b *testing.B) {
	s := &scale{b: b, keys: size("VARVE_KEYS", 100_000)}
	if size("VARVE_ETCD", 0) > 0 {
		s.server = startEtcd(b)
	} else {
		s.server = startVarve(b, "--storage.memory=512MiB", "--self-scrape.interval=0s")
	}
	s.client = connect(b, s.server)
	s.revision = s.get("/none").Header.GetRevision()
	s.phase("put, a key", s.keys, s.fill)
	s.phase("first count, a key", s.keys, func() { s.awaitCount("/scale/", s.keys) })
	s.phase("listing in pages of 500, a key", s.keys, s.list)
	s.phase("resumed watchers, an event", s.keys/100*scaleRounds, s.watch)
	s.phase("grant and put, a lease", s.keys/20, s.grant)
	s.server.stop(syscall.SIGKILL)
	s.server.start()
	s.phase("restart and expiry of all at once, a lease", s.keys/20, func() { s.awaitCount("/leased/", 0) })
	s.phase("deletion, a key", s.keys, s.delete)
	s.phase("compaction, a key", s.keys, s.compact)
	s.phase("count of the deleted range, a call", 10, func() {
		for range 10 {
			s.awaitCount("/scale/", 0)
		}
	})
	b.ReportMetric(0, "ns/op")
}

func (s *scale) phase(name string, units int, run func()) {
	before, began := s.server.processorMicros(), time.Now()
	run()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.server.process.Pid()))
	must(s.b, err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	fmt.Printf("%-45s %8d %10.1f µs %6.1f s, peak %s kB\n", name, units,
		(s.server.processorMicros()-before)/float64(units), time.Since(began).Seconds(), strings.Fields(peak)[0])
}

func (s *scale) each(n int, call func(ctx context.Context, i int) error) {
	const clients = 128
	var running sync.WaitGroup
	for first := range clients {
		running.Go(func() {
			for i := first; i < n; i += clients {
				if err := call(s.b.Context(), i); err != nil {
					s.b.Error(err)
					return
				}
			}
		})
	}
	if running.Wait(); s.b.Failed() {
		s.b.FailNow()
	}
}

func (s *scale) get(key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	response, err := s.client.Get(s.b.Context(), key, options...)
	must(s.b, err)
	return response
}

// awaitCount asks seldom, since its calls count as the server's work.
func (s *scale) awaitCount(prefix string, want int) {
	for end := time.Now().Add(5 * patience); s.get(prefix, clientv3.WithPrefix(), clientv3.WithCountOnly()).Count != int64(want); {
		if time.Sleep(time.Second); time.Now().After(end) {
			s.b.Fatalf("%s never has %d keys", prefix, want)
		}
	}
}

// scaleRounds is how often fill writes each watched key, between all other keys.
const scaleRounds = 10

func (s *scale) fill() {
	value := strings.Repeat("v", 256)
	s.each(s.keys, func(ctx context.Context, i int) error {
		ops := []clientv3.Op{clientv3.OpPut(scaleKey(i*7919%s.keys), value)}
		if every := 100 / scaleRounds; i%every == 0 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("/watched/", i/every%(s.keys/100)), value))
		}
		_, err := s.client.Txn(ctx).Then(ops...).Commit()
		return err
	})
}

// list reads all keys at one revision while another is written, as Kubernetes does.
func (s *scale) list() {
	at, seen := s.get("/none").Header.GetRevision(), 0
	_, err := s.client.Put(s.b.Context(), "/other", "")
	must(s.b, err)
	for from := "/scale/"; seen < s.keys; {
		page := s.get(from, clientv3.WithRange("/scale0"), clientv3.WithLimit(500), clientv3.WithRev(at))
		if page.Count != int64(s.keys-seen) {
			s.b.Fatalf("after %d keys a page counts %d", seen, page.Count)
		}
		from, seen = string(page.Kvs[len(page.Kvs)-1].GetKey())+"\x00", seen+len(page.Kvs)
	}
}

func (s *scale) watch() {
	ctx, cancel := context.WithCancel(s.b.Context())
	defer cancel()
	watches := make([]clientv3.WatchChan, s.keys/100)
	for i := range watches {
		watches[i] = s.client.Watch(ctx, fmt.Sprint("/watched/", i), clientv3.WithRev(s.revision+1))
	}
	for _, watch := range watches {
		for events := 0; events < scaleRounds; {
			response := <-watch
			if events += len(response.Events); len(response.Events) == 0 {
				s.b.Fatalf("a watcher gets %+v", response)
			}
		}
	}
}

// grant gives all leases one lifetime, which a restart begins anew for all.
func (s *scale) grant() {
	s.each(s.keys/20, func(ctx context.Context, i int) error {
		lease, err := s.client.Grant(ctx, int64(5+s.keys/10_000))
		if err == nil {
			_, err = s.client.Put(ctx, fmt.Sprint("/leased/", i), "", clientv3.WithLease(lease.ID))
		}
		return err
	})
}

func (s *scale) delete() {
	for first := 0; first < s.keys; first += 50_000 {
		_, err := s.client.Delete(s.b.Context(), scaleKey(first), clientv3.WithRange(scaleKey(first+50_000)))
		must(s.b, err)
	}
}

// compact returns when the server is idle again. Its sweep begins within 10 seconds.
func (s *scale) compact() {
	last, err := s.client.Put(s.b.Context(), "/other", "")
	must(s.b, err)
	_, err = s.client.Compact(s.b.Context(), last.Header.GetRevision())
	must(s.b, err)
	time.Sleep(10 * time.Second)
	for before := 0.0; s.server.processorMicros()-before > 30_000; time.Sleep(2 * time.Second) {
		before = s.server.processorMicros()
	}
}
