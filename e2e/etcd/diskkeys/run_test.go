//go:build e2e && linux

package diskkeys

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/internal/du"
)

// run measures one server.
type run struct {
	*server
	b       *testing.B
	name    string
	data    *dataset
	results *table

	seed        uint64 // of the last worker, so that all servers get the same requests
	overwritten int    // keys, in batches
}

func (r *run) report(measure string, figure float64) {
	fmt.Printf("%s %-8s %-48s %10.2f\n", time.Now().Format(time.TimeOnly), r.name, measure, figure)
	r.results.add(measure, r.name, figure)
}

func (r *run) workers(count int) []*worker {
	workers := make([]*worker, count)
	for i := range workers {
		r.seed++
		workers[i] = &worker{client: r.connect(), data: r.data, random: rand.New(rand.NewPCG(r.seed, 0))}
	}
	return workers
}

// share divides the steps from 0 to count among the workers, and waits for them.
func (r *run) share(workers []*worker, count int, step func(w *worker, n int) error) {
	failures := make([]error, len(workers))
	var group sync.WaitGroup
	for i, w := range workers {
		group.Go(func() {
			for n := i; n < count && failures[i] == nil; n += len(workers) {
				failures[i] = step(w, n)
			}
		})
	}
	group.Wait()
	must(r.b, errors.Join(failures...))
}

// usage is CPU time, and bytes from and to the disk.
type usage struct{ micros, read, written float64 }

// measure returns what the server uses for each of the count steps of work.
func (r *run) measure(count int, work func()) usage {
	soFar := func() usage {
		return usage{r.cpuTime().Seconds() * 1e6, r.procField("io", "read_bytes:"), r.procField("io", "write_bytes:")}
	}
	before := soFar()
	work()
	after, n := soFar(), float64(count)
	return usage{(after.micros - before.micros) / n, (after.read - before.read) / n, (after.written - before.written) / n}
}

// cpuTime reads the clock that clock_getcpuclockid(3) names. The ticks of /proc are too coarse for a dozen reads.
func (r *run) cpuTime() time.Duration {
	var now unix.Timespec
	must(r.b, unix.ClockGettime(int32(^r.pid<<3|2), &now))
	return time.Duration(now.Nano())
}

func (r *run) procField(file, name string) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", r.pid, file))
	must(r.b, err)
	return field(r.b, string(text), name)
}

// field returns the number in the line that begins with name.
func field(b *testing.B, text, name string) float64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			number, err := strconv.ParseFloat(word, 64)
			must(b, err)
			return number
		}
	}
	b.Fatalf("no line begins with %q in %.200q", name, text)
	return 0
}

// settle waits until the server has done the work that so many written bytes leave behind.
func (r *run) settle(written int) {
	// Varve does not flush after a smaller burst, so no server has to.
	const flushBytesMin = 32 << 20
	if written == 0 {
		return
	}
	r.awaitQuiet()
	if *flushes && written >= flushBytesMin {
		r.flush()
		r.awaitQuiet()
	}
}

func (r *run) awaitQuiet() {
	const window = 3 * time.Second // longer than the pauses of Varve's reclaimer
	for end := time.Now().Add(patience); time.Now().Before(end); {
		before := r.cpuTime()
		time.Sleep(window)
		if r.cpuTime()-before < window/50 {
			return
		}
	}
	r.b.Fatalf("%s is still busy after %v", r.name, patience)
}

func (r *run) diskBytes() (total float64) {
	must(r.b, new(du.Counter).Walk(os.DirFS(r.directory), ".", func(_ string, bytes int64) { total += float64(bytes) }))
	return total
}

// eachFile visits the files of the server's store.
func (r *run) eachFile(visit func(*os.File) error) {
	must(r.b, new(du.Counter).Walk(os.DirFS(r.directory), ".", func(path string, _ int64) {
		file, err := os.Open(filepath.Join(r.directory, path))
		if errors.Is(err, fs.ErrNotExist) { // A compaction has removed it.
			return
		}
		must(r.b, err)
		must(r.b, errors.Join(visit(file), file.Close()))
	}))
}

func evict(file *os.File) error { return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) }

func preload(file *os.File) error {
	_, err := io.Copy(io.Discard, file)
	return err
}
