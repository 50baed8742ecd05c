package diskuse

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/varve-db/varve/internal/du"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tsdb"
)

// Status divides the data folder by purpose. The parts add up to Total.
type Status struct {
	Total       int64 `json:"totalBytes"`
	Partitions  int64 `json:"partitionBytes"` // without the copies of months, which count as other tables
	Log         int64 `json:"logBytes"`
	Ballast     int64 `json:"ballastBytes"`
	OtherTables int64 `json:"otherTableBytes"`
	Snapshots   int64 `json:"snapshotBytes"` // without the tables that they share with the store
	Damaged     int64 `json:"damagedBytes"`
	OtherFiles  int64 `json:"otherFileBytes"`
}

// Measure walks a data folder.
func Measure(folder fs.FS, store kv.SpaceUser, blocks func() ([]tsdb.Block, error)) (s Status, err error) {
	entries, err := fs.ReadDir(folder, ".")
	if err != nil {
		return s, err
	}
	// The store comes first, so a table that a snapshot links to counts for the store.
	roots := []string{config.StoreFolder}
	for _, entry := range entries {
		if entry.Name() != config.StoreFolder {
			roots = append(roots, entry.Name())
		}
	}
	var counter du.Counter
	for _, root := range roots {
		if err := counter.Walk(folder, root, s.addFile); err != nil {
			return s, err
		}
	}
	generations, err := blocks()
	if err != nil {
		return s, err
	}
	for _, g := range generations {
		s.assign(&s.Partitions, g.Stats.Bytes)
	}
	for _, family := range []byte{keyspace.WriteAhead, keyspace.Replicated} {
		size, err := store.Usage([]byte{family}, []byte{family + 1})
		if err != nil {
			return s, fmt.Errorf("rows of family %c: %w", family, err)
		}
		s.assign(&s.Log, size)
	}
	return s, nil
}

// assign moves bytes of the tables to a part.
func (s *Status) assign(part *int64, size uint64) {
	moved := min(int64(size), s.OtherTables) // tables come and go during the walk
	*part += moved
	s.OtherTables -= moved
}

func (s *Status) addFile(path string, bytes int64) {
	s.Total += bytes
	top, name, _ := strings.Cut(path, "/")
	switch kind := pebblekv.ClassifyFile(name); {
	case top == config.SnapshotFolder:
		s.Snapshots += bytes
	case top != config.StoreFolder, kind == pebblekv.OtherFile:
		s.OtherFiles += bytes
	case kind == pebblekv.LogFile:
		s.Log += bytes
	case kind == pebblekv.BallastFile:
		s.Ballast += bytes
	case kind == pebblekv.DamagedFile:
		s.Damaged += bytes
	default:
		s.OtherTables += bytes
	}
}
