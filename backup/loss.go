package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/elapsed"
	"github.com/varve-db/varve/internal/readable"
)

// lossShown is how long the status has a loss, unless a backup on request reports it.
const lossShown = 24 * time.Hour

// loss notices that the newest backups of a repository have gone, or all of them. Pruning never does that: it keeps the newest.
type loss struct {
	// Seen has the names of the last look, the oldest first, and Lost those that were missing at the time At.
	Seen []string  `json:"seen"`
	Lost []string  `json:"lost,omitempty"`
	At   time.Time `json:"at,omitzero"`
	// Began is the time of the last backup that this data directory has begun. See rollback.go.
	Began     time.Time  `json:"began,omitzero"`
	Rollbacks []rollback `json:"rollbacks,omitempty"`
}

// decodeLoss knows nothing if the text is damaged.
func decodeLoss(text []byte) (l loss) {
	if json.Unmarshal(text, &l) != nil {
		return loss{}
	}
	return l
}

// update takes the names of a look, and reports whether the loss is new. Broken backups may be given up. A loss ends when
// one of its backups is back. It outlasts the backup that the schedule makes at once, or nobody would see it.
func (l *loss) update(names []string, broken map[string]bool, now time.Time, ages *elapsed.Ages) (found bool) {
	back := slices.ContainsFunc(l.Lost, func(name string) bool { return slices.Contains(names, name) })
	gone := slices.DeleteFunc(slices.Clone(l.Seen), func(name string) bool {
		return len(names) > 0 && (broken[name] || name <= names[len(names)-1])
	})
	if found = len(gone) > 0 && !back; found {
		l.Lost, l.At = gone, now
	} else if back || len(names) > 0 && ages.Of(l.At, now) > lossShown {
		l.Lost = nil
	}
	l.Seen, l.At = names, ages.Redated(l.At, now)
	return found
}

// describe returns "" if nothing is lost.
func (l *loss) describe() string {
	if len(l.Lost) == 0 {
		return ""
	}
	return fmt.Sprintf("the repository has lost %s, up to %s, as found at %s; check its mount and what deletes from it",
		readable.Counted(len(l.Lost), "backup"), l.Lost[len(l.Lost)-1], l.At.UTC().Format(time.RFC3339))
}

// remember stores a loss that has changed. The caller holds j.looking.
func (j *Job) remember(l loss) {
	text, err := json.Marshal(l)
	if j.options.Remember == nil || bytes.Equal(text, j.remembered) {
		return
	}
	if err == nil {
		err = j.options.Remember(text)
	}
	if err != nil { // The next look tries again.
		j.options.Log.Warn("the names of the backups were not stored, so a restart would not notice their loss", "err", err)
		return
	}
	j.remembered = text
}
