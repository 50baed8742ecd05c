package copied

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// stopFile holds the Unix millisecond of a clean stop, a space, and the marks that File had then.
// Each start replaces those marks, so the record is void in a copy of a folder that has run since.
const stopFile = "STOPPED"

// Stop is the clean stop after which a folder was copied. The zero value means that there was none.
type Stop struct {
	At  time.Time
	Tag string // of the original
}

// NoteStop records a clean stop of a run that has called Tag. A record that is torn or lost is only void.
func NoteStop(dir string, at time.Time) error {
	noted, _ := read(filepath.Join(dir, File))
	if noted == "" { // The node may have set its store aside, and a file would make the empty folder look like a store.
		return nil
	}
	return os.WriteFile(filepath.Join(dir, stopFile), fmt.Appendf(nil, "%d %s\n", at.UnixMilli(), noted), 0o600)
}

// LastStop returns the clean stop that ended the folder's last run. It comes before Tag.
func LastStop(dir string) Stop {
	noted, tag := read(filepath.Join(dir, File))
	text, then := read(filepath.Join(dir, stopFile))
	at, err := strconv.ParseInt(text, 10, 64)
	if err != nil || noted == "" || strings.TrimSpace(then) != noted {
		return Stop{}
	}
	return Stop{time.UnixMilli(at), tag}
}
