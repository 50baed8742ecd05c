//go:build e2e && linux

package diskkeys

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

var rows = map[string]func(*run){
	"few":       func(r *run) { r.cacheHits(min(10_000, *keyCount)) },
	"hits":      func(r *run) { r.cacheHits(workingSet()) },
	"a":         func(r *run) { r.ycsb("YCSB A", 50) },
	"b":         func(r *run) { r.ycsb("YCSB B", 5) },
	"c":         func(r *run) { r.ycsb("YCSB C", 0) },
	"cold":      (*run).coldReads,
	"overwrite": func(r *run) { r.overwrite(7) },
	// A short burst may end before an engine compacts.
	"sustained": func(r *run) { r.overwrite(50) },
	"neighbour": (*run).largeNeighbours,
}

func (r *run) load() { r.batches("load", *keyCount, func(n int) int { return n }) }

func (r *run) overwrite(percent int) {
	count, first := *keyCount*percent/100, r.overwritten
	r.overwritten += count
	r.batches(fmt.Sprintf("overwrite %d %%", percent), count, func(n int) int { return r.data.scattered(first + n) })
}

// batches writes count keys, and then verifies a sample of them.
func (r *run) batches(row string, count int, numberOf func(int) int) {
	const connections, sample = 4, 1000
	workers := r.workers(connections)
	used := r.measure(count, func() {
		r.share(workers, (count+batchKeys-1)/batchKeys, func(w *worker, batch int) error {
			numbers := make([]int, min(batchKeys, count-batch*batchKeys))
			for i := range numbers {
				numbers[i] = numberOf(batch*batchKeys + i)
			}
			return w.writeBatch(numbers)
		})
		r.settle(count * valueBytes)
	})
	r.report(row+": CPU time per key, µs", used.micros)
	r.report(row+": written per key, kB", used.written/1e3)
	r.report(row+": size on disk, MB", r.diskBytes()/1e6)
	r.share(workers, sample, func(w *worker, _ int) error { return w.read(numberOf(w.random.IntN(count))) })
}

// workingSet is how many values fill a third of the cache.
func workingSet() int { return *cacheMiB << 20 / 3 / valueBytes }

func (r *run) cacheHits(keys int) {
	row, workers := fmt.Sprint(keys, " keys in use"), r.workers(*clientCount)
	const warmingPasses, reads = 3, 20_000
	// YCSB's popular keys are at the other end of the permutation.
	read := func(w *worker, n int) error { return w.read(r.data.scattered(*keyCount - 1 - n%keys)) }
	r.share(workers, warmingPasses*keys, read)
	measure := func() {
		used := r.measure(reads, func() {
			r.share(workers, reads, func(w *worker, _ int) error { return read(w, w.random.IntN(keys)) })
		})
		r.report(row+": CPU time per read, µs", used.micros)
	}
	if r.blocksLoaded == nil { // It reads all the same, so that the next row finds its cache as full as the others'.
		measure()
		return
	}
	before := r.blocksLoaded()
	measure()
	// Each loaded block counts as one missed read, although a read may load several.
	misses := (r.blocksLoaded() - before) / float64(reads)
	r.report(row+": cache hits, at least, %", 100*max(1-misses, 0))
	r.report(row+": blocks loaded per read", misses)
}

func (r *run) ycsb(row string, writePercent int) {
	draw, workers := r.data.zipf(), r.workers(*clientCount)
	r.share(workers, *requestCount/4, func(w *worker, _ int) error { return w.read(draw(w.random)) }) // warms the caches
	used := r.measure(*requestCount, func() {
		r.share(workers, *requestCount, func(w *worker, _ int) error {
			if w.random.IntN(100) < writePercent {
				return w.write(draw(w.random))
			}
			return w.read(draw(w.random))
		})
		r.settle(*requestCount * writePercent / 100 * valueBytes)
	})
	r.report(row+": CPU time per request, µs", used.micros)
	r.report(row+": from the disk, kB", used.read/1e3)
}

// coldReads evicts the server's files from the page cache before each read. The server keeps its own
// caches and the pages that it has mapped, so the bytes from the disk show whether the reads were cold.
//
// It should be the last row. Once a file has been read back, Linux counts small writes into it several
// times over, and Pebble reuses its log files.
func (r *run) coldReads() {
	const reads = 500
	w := r.workers(1)[0]
	millis := make([]float64, reads)
	used := r.measure(reads, func() {
		for i := range millis {
			r.eachFile(evict)
			start := time.Now()
			must(r.b, w.read(w.random.IntN(*keyCount)))
			millis[i] = time.Since(start).Seconds() * 1e3
		}
	})
	slices.Sort(millis)
	r.report("cold read: median, ms", millis[reads/2])
	r.report("cold read: p99, ms", millis[reads*99/100])
	r.report("cold read: from the disk, kB", used.read/1e3)
	r.eachFile(preload)
}

// largeNeighbours reads small values between large ones. The first reads count apart, because a cache may serve the others.
func (r *run) largeNeighbours() {
	const pairs, repeats, small = 12, 240, "small"
	workers := r.workers(1)
	body, source := make([]byte, 8<<20), rand.NewChaCha8([32]byte{})
	r.share(workers, pairs, func(w *worker, n int) error {
		_, _ = source.Read(body) // It never fails.
		// In key order, a flush puts each small value right before the next large one.
		if err := w.put(fmt.Sprintf("%02d/body", n), body); err != nil {
			return err
		}
		return w.put(fmt.Sprintf("%02d/meta", n), []byte(small))
	})
	r.settle(pairs * len(body))
	readSmall := func(w *worker, n int) error {
		got, err := w.get(fmt.Sprintf("%02d/meta", n%pairs))
		if err == nil && string(got) != small {
			return fmt.Errorf("small value %d is %.40q, want %q", n%pairs, got, small)
		}
		return err
	}
	readAny := func(w *worker, _ int) error { return w.read(w.random.IntN(*keyCount)) }
	workers = r.workers(1) // The server may have closed an idle connection.
	micros := func(reads int, read func(*worker, int) error) float64 {
		return r.measure(reads, func() { r.share(workers, reads, read) }).micros
	}
	r.report("any key, one client: CPU time per read, µs", micros(repeats, readAny))
	r.report("beside 8 MiB: CPU time of a first read, µs", micros(pairs, readSmall))
	r.report("beside 8 MiB: CPU time of a further read, µs", micros(repeats, readSmall))
}
