package tsdb

import (
	"log/slog"
	"strings"
	"sync"

	"github.com/varve-db/varve/index"
)

// lossesTold is how many damaged places of the log are told one by one.
const lossesTold = 100

// logLosses are what a replay leaves out, as it cannot be read or accepted. Each place is
// told once: the flush of its epoch removes it from the log.
type logLosses struct {
	log      *slog.Logger
	recovery *recovery
	aside    int // series that have a label twice; of the goroutine that resolves them

	mu      sync.Mutex
	places  int
	samples int // whose series' labels lay in lost records
	series  map[loggedRef]struct{}
}

// loggedRef is a reference of an epoch's log.
type loggedRef struct {
	epoch uint64
	ref   index.Ref
}

func (l *logLosses) place() (tell bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.places++
	l.recovery.damaged.Add(1)
	return l.places <= lossesTold
}

// unreadable notes that the store cannot read the records between two places.
func (l *logLosses) unreadable(from, to logPlace, err error) {
	if l.place() {
		l.log.Error("records of the log cannot be read, all others are served", "epoch", from.epoch, "from", from.sequence,
			"next_epoch", to.epoch, "next", to.sequence, "error", firstLine(err.Error()))
	}
}

// unacceptable notes that a record, or a part of it, makes no sense.
func (l *logLosses) unacceptable(at logPlace, err error) {
	if l.place() {
		l.log.Error("a record of the log is damaged, what can be read of it is served",
			"epoch", at.epoch, "record", at.sequence, "error", firstLine(err.Error()))
	}
}

// nameless notes the samples of a row whose series no readable record names.
func (l *logLosses) nameless(from *loggedRecord, row int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.series == nil {
		l.series = map[loggedRef]struct{}{}
	}
	l.series[loggedRef{from.at.epoch, from.Refs[row]}] = struct{}{}
	l.samples += from.Batch.Rows[row].Samples.Len() + from.Batch.Rows[row].Histograms.Len()
}

// tell sums up, if anything was lost.
func (l *logLosses) tell() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recovery.nameless.Store(int64(l.samples))
	if l.aside > 0 {
		l.log.Warn("series of the log that name a label twice are left out", "series", l.aside)
	}
	if l.places+len(l.series) > 0 {
		l.log.Error("the log was replayed without what is damaged", "places", l.places,
			"series_without_labels", len(l.series), "their_samples", l.samples)
	}
}

// LogDamaged reports whether the replay has left out damaged records. It follows Recovered.
func (db *DB) LogDamaged() bool { return db.recovery.damaged.Load() > 0 }

// firstLine is what of an engine's error says it.
func firstLine(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	return text
}
