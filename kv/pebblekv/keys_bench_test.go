//go:build unix

package pebblekv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/pprof"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
)

// BenchmarkMillionKeys loads keys of 1 kB in hashed order, reads them, and overwrites a part. It logs the CPU time
// and the written bytes of each phase, with its compactions. A profile has the label "phase".
func BenchmarkMillionKeys(b *testing.B) {
	const keys = 1_000_000
	for b.Loop() {
		o := testOptions(b, nil)
		o.MemoryBytes = 256 << 20
		s := mustOpen(b, b.TempDir(), o)
		random := rand.New(rand.NewPCG(1, 2))
		w := keyWriter{t: b, store: s, random: rand.NewChaCha8([32]byte{1})}
		overwrite := func(int) { w.put(random.IntN(keys)) }
		measurePhase(b, s, "load", keys, w.put)
		measurePhase(b, s, "read", keys/10, func(int) { w.get(random.IntN(keys)) })
		measurePhase(b, s, "read-few", keys/10, func(int) { w.get(random.IntN(10_000) * (keys / 10_000)) })
		measurePhase(b, s, "read-absent", keys/10, func(i int) { w.get(keys + i) })
		measurePhase(b, s, "overwrite-7%", keys*7/100, overwrite)
		measurePhase(b, s, "overwrite-40%", keys*4/10, overwrite)
		mustClose(b, s)
	}
}

// keyWriter writes as keys/record does: it reads the old row, and reports it as garbage.
type keyWriter struct {
	t      testing.TB
	store  *Store
	random *rand.ChaCha8
	batch  kv.Batch
}

func hashedKey(n int) []byte {
	return fmt.Appendf(nil, "Kbench/user%016x", uint64(n)*0x9e3779b97f4a7c15)
}

func (w *keyWriter) get(n int) []byte {
	value, err := w.store.Get(hashedKey(n))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		w.t.Fatal(err)
	}
	return value
}

func (w *keyWriter) put(n int) {
	if old := w.get(n); old != nil {
		w.store.Garbage(hashedKey(n), len(old))
	}
	value := make([]byte, 1020)
	_, err := w.random.Read(value[:len(value)/2]) // It compresses to half.
	w.batch.Set(hashedKey(n), value)
	if len(w.batch.Ops()) == 100 {
		err = errors.Join(err, w.store.Apply(&w.batch, kv.Sync))
		w.batch = kv.Batch{}
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func measurePhase(b *testing.B, s *Store, name string, calls int, call func(int)) {
	usage := func() (cpu time.Duration, written uint64) {
		var r syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
			b.Fatal(err)
		}
		total := s.db.Metrics().Total() // Its flushed bytes include the log's.
		return time.Duration(r.Utime.Nano() + r.Stime.Nano()), total.TableBytesFlushed + total.TableBytesCompacted
	}
	pprof.SetGoroutineLabels(pprof.WithLabels(b.Context(), pprof.Labels("phase", name)))
	cpuBefore, writtenBefore := usage()
	missesBefore := s.db.Metrics().BlockCache.Misses
	for i := range calls {
		call(i)
	}
	if err := s.reclaim(b.Context()); err != nil {
		b.Fatal(err)
	}
	for m := s.db.Metrics(); m.Compact.NumInProgress+m.Flush.NumInProgress > 0; m = s.db.Metrics() {
		time.Sleep(50 * time.Millisecond)
	}
	cpu, written := usage()
	m := s.db.Metrics()
	b.Logf("%s: %v, %d bytes written and %.2f blocks loaded a key; tables have %d MB", name, (cpu-cpuBefore)/time.Duration(calls),
		(written-writtenBefore)/uint64(calls), float64(m.BlockCache.Misses-missesBefore)/float64(calls), m.Total().TablesSize/1e6)
}
