package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/varve-db/varve/gap"
)

// ArchiveDeletion is one request's deletion, as far as it concerns archived days.
type ArchiveDeletion interface {
	// Newest returns the end of the newest archived day in the range that has a selected series.
	// A second call reads only what has been archived since the first.
	Newest(ctx context.Context) (end int64, found bool, err error)
	// Extent describes the archived days of the range before an end. It reads only the catalog.
	Extent(end int64) ArchiveExtent
	// Step deletes from the archived days that begin at from or later, the oldest first, for some seconds.
	Step(ctx context.Context, from int64) (ArchiveStep, error)
}

// ArchiveExtent describes the archived days that a deletion may rewrite, with all their series.
type ArchiveExtent struct {
	From      int64 `json:"from"` // the start of the oldest
	Days      int   `json:"days"`
	Bytes     int64 `json:"bytes"`
	DayBytes  int64 `json:"dayBytes"`  // of the largest
	WorkBytes int64 `json:"workBytes"` // the free space that a rewrite needs
	// Uploads says that samples which are written into these days reach the archive.
	Uploads bool `json:"uploads"`
	// Uncounted says what the counts of a preview lack.
	Uncounted string `json:"uncounted,omitempty"`
}

// ArchiveStep is the response to one request of varve archive delete.
type ArchiveStep struct {
	LocalSamples uint64 `json:"localSamples"`
	// Pending means that some shards delete their local samples later.
	Pending  bool     `json:"pending,omitempty"`
	Days     int      `json:"days"` // that were rewritten
	Samples  uint64   `json:"samples"`
	Windows  uint64   `json:"windows"` // whose samples had expired
	Warnings []string `json:"warnings,omitempty"`
	// Resume is the parameter of the next request. It is nil once all days are done.
	Resume *int64 `json:"resume,omitempty"`
}

// beforeAllDays is a time that every reader of JSON keeps exact.
const beforeAllDays = -1 << 52

// archiveDeletion returns nil on a server without an archive.
func (a *API) archiveDeletion(c *call, l lookup) ArchiveDeletion {
	if a.deps.Archive == nil {
		return nil
	}
	return a.deps.Archive(c.http, l.selectors, milliseconds(l.start), milliseconds(l.end))
}

func archivedBefore(end int64) error {
	return fmt.Errorf("archived days before %s have selected series: use varve archive delete, or a later start", gap.TimeText(end))
}

// refuseArchived fails if a plain deletion would leave samples in the archive. Outcome says what it has done so far.
func refuseArchived(ctx context.Context, d ArchiveDeletion, outcome string) error {
	if d == nil {
		return nil
	}
	end, found, err := d.Newest(ctx)
	if err != nil {
		return Unavailable(fmt.Errorf("%s, because the range has archived days that cannot be read: %w", outcome, err))
	}
	if found {
		return &failure{kindConflict, fmt.Errorf("%s, because %w", outcome, archivedBefore(end))}
	}
	return nil
}

// deleteArchived deletes from the disks first. No upload publishes the samples after that, so the catalog then lists
// all pieces that have them.
func (a *API) deleteArchived(ctx context.Context, c *call) (answer, error) {
	l, err := a.parseDeletion(c, archiveRule)
	if err != nil {
		return answer{}, err
	}
	archived := a.archiveDeletion(c, l)
	if archived == nil {
		return answer{}, badData(errors.New("this server has no archive, because archive.to is not set: use delete_series"))
	}
	if text := c.params.get("resume"); text != "" {
		from, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return answer{}, invalidParam("resume", err)
		}
		step, err := archived.Step(ctx, from)
		if err != nil {
			return answer{}, Unavailable(err)
		}
		return marshalledAnswer(step, nil)
	}
	gone, err := a.deleteStored(ctx, c, l)
	if err != nil {
		return answer{}, err
	}
	step := ArchiveStep{LocalSamples: gone.Samples, Pending: gone.Pending, Resume: new(int64(beforeAllDays))}
	if gone.Warning != "" {
		step.Warnings = append(step.Warnings, gone.Warning)
	}
	a.warnOfDeletion(c)
	return marshalledAnswer(step, nil)
}
