package backup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"time"

	"github.com/varve-db/varve/internal/terminal"
)

// About says whose a backup is, and what it holds.
type About struct {
	Store Lineage `json:"store"`
	Host  string  `json:"host,omitempty"`
	// Series is about how many the fullest partition or the memory has, summed over tenants and shards.
	Series uint64 `json:"series"`
	// From and To bound the times of the samples. They are zero if there is none.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// Stopped says that no server ran, so the figures lack the samples that are only in the log.
	Stopped bool `json:"stopped,omitempty"`
}

// Cover widens the range of time.
func (a *About) Cover(from, to time.Time) {
	const yearMax = 9999 // JSON has no later time.
	if from.IsZero() || from.UTC().Year() < 0 || to.UTC().Year() > yearMax {
		return
	}
	if a.From.IsZero() || from.Before(a.From) {
		a.From = from.UTC()
	}
	if to.After(a.To) {
		a.To = to.UTC()
	}
}

// readAbout returns nil for the snapshot of an older release.
func readAbout(snapshot fs.FS) *About {
	a := new(About)
	text, err := fs.ReadFile(snapshot, aboutFile)
	if err != nil || json.Unmarshal(text, a) != nil {
		return nil
	}
	return a
}

// aboutParts adds up the shards of a backup. The first shard names the cluster.
func aboutParts(parts []Part, uploads []Uploaded) *About {
	whole := new(About)
	for i, u := range uploads {
		if u.About == nil {
			return nil
		}
		if parts[i].Shard == 1 {
			whole.Store = u.About.Store
			whole.Host = u.About.Host
		}
		whole.Series += u.About.Series
		whole.Cover(u.About.From, u.About.To)
	}
	return whole
}

// Whose names a backup's store, host, series and days for a person.
func (e Entry) Whose() string {
	text := fmt.Sprintf("%.8s", cmp.Or(e.Source, "unknown"))
	a := e.About
	if a == nil {
		return terminal.Text(text)
	}
	if n := len(a.Store.Earlier); n > 0 {
		last := a.Store.Earlier[n-1]
		text += fmt.Sprintf(" (made from %.8s at %s)", last.Source, last.Until.Format(time.RFC3339))
	}
	text += fmt.Sprintf(" on %s, %d series", cmp.Or(a.Host, "an unknown host"), a.Series)
	if !a.From.IsZero() {
		text += fmt.Sprintf(" from %s to %s", a.From.Format(time.DateOnly), a.To.Format(time.DateOnly))
	}
	if a.Stopped {
		text += ", not counting the log"
	}
	return terminal.Text(text)
}
