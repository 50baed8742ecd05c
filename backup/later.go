package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/platform"
)

const (
	// oldestFile in a restored store holds a result of NoteLaterWrites in decimal, until the store has its gap.
	oldestFile = "OLDEST"
	// checkpointBefore is how long before its manifest's time a checkpoint may have been taken.
	checkpointBefore = time.Minute
)

// NoteLaterWrites finds the oldest sample time that was written after a backup, as far as the later backups of the same
// server tell. It leaves that time in the restored store's folder. It returns gap.Open if no backup tells of one.
func NoteLaterWrites(ctx context.Context, in Repository, m *Manifest, store string) (oldest int64, err error) {
	if whole, err := Load(ctx, in, m.Name); err == nil { // The caller may have only one shard's part.
		m = whole
	}
	// What cannot be read must not stop a restore, whose gap says that it may miss older samples.
	names, _ := Names(ctx, in)
	lists, _ := readAll[gap.LateWrites](ctx, in, m, lateFile)
	restored := slices.Concat(lists...)
	oldest = gap.Open
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return name <= m.Name }) {
		later, err := Load(ctx, in, name)
		if err != nil || later.Source != m.Source && later.Source != "" && m.Source != "" {
			continue
		}
		lists, _ = readAll[gap.LateWrites](ctx, in, later, lateFile)
		for _, writes := range lists {
			writes = slices.DeleteFunc(writes, func(w gap.LateWrite) bool { return slices.Contains(restored, w) })
			oldest = min(oldest, writes.OldestSince(m.Taken.Add(-checkpointBefore).UnixMilli()))
		}
	}
	if oldest == gap.Open || ctx.Err() != nil {
		return oldest, ctx.Err()
	}
	return oldest, platform.ReplaceFile(filepath.Join(store, oldestFile), strconv.AppendInt(nil, oldest, 10), 0o640)
}

// OldestLost returns the time that NoteLaterWrites has left in a store's folder. A damaged file may have held any time.
func OldestLost(store string) int64 {
	text, err := os.ReadFile(filepath.Join(store, oldestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return gap.Open
	}
	oldest, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return gap.Earliest
	}
	return oldest
}

// ForgetOldestLost removes that time.
func ForgetOldestLost(store string) error { return os.RemoveAll(filepath.Join(store, oldestFile)) }

// Lacks says what a restore of the backup lacks. Oldest is the result of NoteLaterWrites.
func (m *Manifest) Lacks(oldest int64) string {
	text := fmt.Sprintf("all writes after %s, also imports of older samples: repeat those imports", gap.TimeText(m.Taken.UnixMilli()))
	if oldest < m.Taken.UnixMilli() {
		text += ". A later backup has such samples from " + gap.TimeText(oldest) + " on"
	}
	return text
}
