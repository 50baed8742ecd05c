package pebblekv

import (
	"path"
	"strings"
)

// FileKind says what a file in a store's folder is for.
type FileKind int

// The kinds of files.
const (
	OtherFile   FileKind = iota
	TableFile            // rows, also those that wait for a compaction to remove them
	LogFile              // the write-ahead log, whose files are allocated ahead and reused
	BallastFile          // space that is freed when the disk is full
	DamagedFile          // a damaged table that was set aside
)

// ClassifyFile takes a slash-separated path relative to the store's folder.
func ClassifyFile(name string) FileKind {
	switch ext := path.Ext(name); {
	case name == ballastFile:
		return BallastFile
	case strings.HasPrefix(name, asideDir+"/"):
		return DamagedFile
	case ext == ".log":
		return LogFile
	case ext == ".sst", ext == ".blob":
		return TableFile
	}
	return OtherFile
}
