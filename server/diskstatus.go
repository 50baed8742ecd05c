package server

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/du"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

// diskStatus divides the data folder by purpose. The parts add up to Total.
type diskStatus struct {
	Total       int64 `json:"totalBytes"`
	Partitions  int64 `json:"partitionBytes"`
	Log         int64 `json:"logBytes"`
	Ballast     int64 `json:"ballastBytes"`
	OtherTables int64 `json:"otherTableBytes"`
	Snapshots   int64 `json:"snapshotBytes"` // without the tables that they share with the store
	Damaged     int64 `json:"damagedBytes"`
	OtherFiles  int64 `json:"otherFileBytes"`
}

func diskRoute(folder string, store kv.SpaceUser) door.Route {
	handle := func(ctx *fasthttp.RequestCtx) {
		status, err := measureFolder(os.DirFS(folder), store)
		if err != nil {
			failAPI(ctx, kindInternal, "measure the data folder: "+err.Error())
			return
		}
		succeedAPI(ctx, status)
	}
	return nodeStatus.On("GET", "/api/v1/status/disk", handle)
}

func measureFolder(folder fs.FS, store kv.SpaceUser) (s diskStatus, err error) {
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
	for _, rows := range []struct {
		family byte
		part   *int64
	}{{keyspace.Partitions, &s.Partitions}, {keyspace.WriteAhead, &s.Log}, {keyspace.Replicated, &s.Log}} {
		size, err := store.Usage([]byte{rows.family}, []byte{rows.family + 1})
		if err != nil {
			return s, fmt.Errorf("rows of family %c: %w", rows.family, err)
		}
		moved := min(int64(size), s.OtherTables) // tables come and go during the walk
		*rows.part += moved
		s.OtherTables -= moved
	}
	return s, nil
}

func (s *diskStatus) addFile(path string, bytes int64) {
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
