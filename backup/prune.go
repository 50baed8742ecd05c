package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Keep says which backups Prune leaves. A backup stays if any rule keeps it; the
// newest always does, and so does the newest without warnings. Damaged ones stay too, and do not count.
type Keep struct {
	Last   int           // so many of the newest, and so many of the newest without warnings
	Within time.Duration // and those taken within this time
	// Source, if set, leaves all backups of other sources alone, and those dated in the future. So a
	// server that has lost its data does not prune the backups of that data.
	Source string
}

// orphanAge is how old an object must be that no backup names before it goes: a
// backup that is being made has not named its objects yet.
const orphanAge = 24 * time.Hour

// Prune removes old backups, and the objects that none of the others names. It
// returns the names of the backups and how many bytes of objects went. While there is
// a damaged backup any object may be one of its own: none goes, and the error says so.
func Prune(ctx context.Context, in Repository, keep Keep, now time.Time) (gone []string, freed int64, err error) {
	names, err := Names(ctx, in)
	if err != nil {
		return nil, 0, err
	}
	used := map[string]bool{}
	var damaged error
	age := 0     // in backups that can be read
	goodAge := 0 // in those without warnings
	for _, name := range slices.Backward(names) {
		m, err := Load(ctx, in, name)
		if errors.Is(err, ErrCorrupt) {
			damaged = errors.Join(damaged, fmt.Errorf("prune: %w (no file is removed until %s is put back from a copy, or deleted)",
				err, backupsPrefix+name+nameSuffix))
			continue
		}
		if err != nil {
			return nil, 0, fmt.Errorf("prune: %w", err)
		}
		stays := keep.Source != "" && (m.Source != keep.Source || m.Taken.Sub(now) > skewMax)
		if !stays {
			age++
			good := len(m.Warnings) == 0
			if good {
				goodAge++
			}
			last := max(keep.Last, 1)
			stays = age <= last || good && goodAge <= last || now.Sub(m.Taken) <= keep.Within
		}
		if stays {
			for _, f := range m.Files {
				used[f.object()] = true
			}
			continue
		}
		gone = append(gone, name)
	}
	slices.Reverse(gone)
	for i, name := range gone {
		if err := in.Remove(ctx, backupsPrefix+name+nameSuffix); err != nil {
			return gone[:i], 0, fmt.Errorf("prune: %w", err)
		}
	}
	if damaged != nil {
		return gone, 0, damaged
	}
	objects, err := in.List(ctx, objectsPrefix)
	if err != nil {
		return gone, 0, fmt.Errorf("prune: %w", err)
	}
	for _, o := range objects {
		if used[o.Name] || now.Sub(o.Changed) < orphanAge {
			continue
		}
		if err := in.Remove(ctx, o.Name); err != nil {
			return gone, freed, fmt.Errorf("prune: %w", err)
		}
		freed += o.Size
	}
	return gone, freed, nil
}
