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

	mu     sync.Mutex
	places map[lostPlace]struct{} // A replay in passes meets each several times.
	series map[loggedRef]struct{} // whose labels lay in lost records
}

// lostPlace is a damaged record, or the place behind unreadable ones.
type lostPlace struct {
	logPlace
	behind bool
}

// loggedRef is a reference of an epoch's log.
type loggedRef struct {
	epoch uint64
	ref   index.Ref
}

func (l *logLosses) place(at lostPlace) (tell bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.places[at]; known {
		return false
	}
	l.places[at] = struct{}{}
	l.recovery.damaged.Add(1)
	return len(l.places) <= lossesTold
}

// unreadable notes that the store cannot read the records between two places.
func (l *logLosses) unreadable(from, to logPlace, err error) {
	if l.place(lostPlace{to, true}) {
		l.log.Error("records of the log cannot be read, all others are served", "epoch", from.epoch, "from", from.sequence,
			"next_epoch", to.epoch, "next", to.sequence, "error", firstLine(err.Error()))
	}
}

// unacceptable notes that a record, or a part of it, makes no sense.
func (l *logLosses) unacceptable(at logPlace, err error) {
	if l.place(lostPlace{at, false}) {
		l.log.Error("a record of the log is damaged, what can be read of it is served",
			"epoch", at.epoch, "record", at.sequence, "error", firstLine(err.Error()))
	}
}

// nameless notes a row whose series no readable record names.
func (l *logLosses) nameless(from *loggedRecord, row int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.series[loggedRef{from.at.epoch, from.Refs[row]}] = struct{}{}
}

// tell sums up, if anything was lost.
func (l *logLosses) tell(n replayed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recovery.nameless.Store(int64(n.nameless))
	if n.aside > 0 {
		l.log.Warn("series of the log that name a label twice are left out", "series", n.aside)
	}
	if len(l.places)+len(l.series) > 0 {
		l.log.Error("the log was replayed without what is damaged", "places", len(l.places),
			"series_without_labels", len(l.series), "their_samples", n.nameless)
	}
}

// LogDamaged reports whether the replay has left out damaged records. It follows Recovered.
func (db *DB) LogDamaged() bool { return db.recovery.damaged.Load() > 0 }

// firstLine is what of an engine's error says it.
func firstLine(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	return text
}
