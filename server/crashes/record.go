package crashes

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/platform"
)

const (
	// file holds the times of recent crashes in Unix seconds, each with a space behind it.
	file = "RUNS"
	// running ends the file until a clean stop.
	running = "running"

	// loopCrashes within window are a loop. The rule VarveCrashLoop has the same number.
	loopCrashes = 3
	window      = 15 * time.Minute
)

// Record knows the recent crashes of one node.
type Record struct {
	now func() time.Time
	log *slog.Logger

	mu      sync.Mutex
	path    string      // empty before Begin
	ended   bool        // A store may finish opening after a stop.
	crashes []time.Time // the oldest first
}

// New returns a Record without crashes, and registers its metric.
func New(now func() time.Time, log *slog.Logger, registerer prometheus.Registerer) *Record {
	r := &Record{now: now, log: log}
	metric.In(registerer, "varve_server_").GaugeFunc("recent_crashes",
		"Starts in the last 15 minutes that followed a kill, a panic, a power loss or a fatal error.",
		func() float64 { return float64(len(r.recent())) })
	return r
}

// Begin reads how the last run in a store's folder ended, and marks this run. Further calls do nothing.
// A failure is only logged, since a node has to start on a full disk too.
func (r *Record) Begin(dir string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.path != "" || r.ended {
		return
	}
	r.path = filepath.Join(dir, file)
	times, crashed := strings.CutSuffix(copied.ReadOriginal(r.path), running)
	for field := range strings.FieldsSeq(times) {
		if seconds, err := strconv.ParseInt(field, 10, 64); err == nil {
			r.crashes = append(r.crashes, time.Unix(seconds, 0))
		}
	}
	r.crashes = r.recentLocked()
	if crashed {
		r.crashes = append(r.crashes, r.now())
		r.log.Warn("the last run ended without a clean stop", "crashes_in_15m", len(r.crashes),
			"advice", "see docs/operating/TROUBLESHOOTING.md#the-server-keeps-crashing")
	}
	var text strings.Builder
	for _, at := range r.crashes {
		text.WriteString(strconv.FormatInt(at.Unix(), 10) + " ")
	}
	if err := copied.WriteOriginal(r.path, text.String()+running); err != nil {
		r.log.Warn("start not recorded, so a crash of this run may pass unnoticed", "err", err)
	}
}

// End records a clean stop. It needs no disk space.
func (r *Record) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	if r.path == "" {
		return
	}
	// The file is missing if the node has set its store aside.
	if err := r.unmarkLocked(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("clean stop not recorded, so the next start counts a crash", "err", err)
	}
}

func (r *Record) unmarkLocked() error {
	if len(r.recentLocked()) == 0 {
		return errors.Join(os.Remove(r.path), platform.SyncFolder(filepath.Dir(r.path)))
	}
	text, err := os.ReadFile(r.path)
	if err != nil {
		return err
	}
	size := len(bytes.TrimSuffix(text, []byte(running)))
	return errors.Join(os.Truncate(r.path, int64(size)), platform.SyncFile(r.path))
}

// Loop returns the crashes of the last 15 minutes if they are a loop, the oldest first.
func (r *Record) Loop() []time.Time {
	if recent := r.recent(); len(recent) >= loopCrashes {
		return recent
	}
	return nil
}

func (r *Record) recent() []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.recentLocked()
}

func (r *Record) recentLocked() (recent []time.Time) {
	now := r.now()
	for _, at := range r.crashes {
		// A crash lies ahead after the clock was set back.
		if now.Sub(at).Abs() < window {
			recent = append(recent, at)
		}
	}
	return recent
}
