package pebblekv

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/varve-db/varve/kv"
)

// Format is the data format that this version writes. It opens all earlier ones, and rewrites no row of them.
const Format = 10

// formatOfArchives is the format that earlier releases gave a store with its first archived day.
const formatOfArchives = 10

const (
	formatFile     = "FORMAT"
	formatBytesMax = 64 << 10
)

// formatRecord is the content of FORMAT, a JSON object on one line:
//
//	{"format":10,"engine":"pebble","no_archive":true}
//
// Newer versions may add fields; one that changes what older versions could
// misread raises format. The file is written before anything else in a new
// folder, and last in a checkpoint.
type formatRecord struct {
	Format int    `json:"format"`
	Engine string `json:"engine"`
	// NoArchive says that the store has no catalog of an archive. No row can say so: it might be damaged together
	// with the rows around the catalog's place.
	NoArchive bool `json:"no_archive,omitempty"`
}

// formatState has what FORMAT says, for checkpoints and for the case that the file gets damaged.
type formatState struct {
	mu     sync.Mutex // held while the file is written
	record formatRecord
}

// checkFormat refuses folders that a newer version wrote and reports whether
// there is a FORMAT file.
func checkFormat(files vfs.FS, dir string) (formatted bool, err error) {
	names, err := files.List(dir)
	if err != nil {
		return false, fmt.Errorf("list files: %w", err)
	}
	path := files.PathJoin(dir, formatFile)
	text, err := readSmallFile(files, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		for _, name := range names {
			if strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "marker.manifest.") {
				return false, damaged(path, "it is missing, though the folder holds a store")
			}
		}
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read %s: %w", path, err)
	}
	record, err := decodeFormat(text)
	if err != nil {
		return false, damaged(path, err.Error())
	}
	if record.Format > Format {
		return false, fmt.Errorf("file %s says format %d, this version reads up to %d: %w (%s)",
			path, record.Format, Format, kv.ErrNewerFormat, adviceNewer)
	}
	return true, checkEngineFormat(files, dir)
}

func decodeFormat(text []byte) (formatRecord, error) {
	var record formatRecord
	if err := json.Unmarshal(text, &record); err != nil {
		return record, err
	}
	if record.Format < 1 {
		return record, fmt.Errorf("it says format %d", record.Format)
	}
	return record, nil
}

// checkEngineFormat looks at the marker in which Pebble keeps its own format.
func checkEngineFormat(files vfs.FS, dir string) error {
	value, err := atomicfs.ReadMarker(files, dir, "format-version")
	if err != nil {
		return fmt.Errorf("read the engine's format: %w", err)
	}
	if n, err := strconv.ParseUint(value, 10, 64); err == nil && n > uint64(pebble.FormatNewest) {
		return fmt.Errorf("the folder has engine format %d, this version reads up to %d: %w (%s)",
			n, uint64(pebble.FormatNewest), kv.ErrNewerFormat, adviceNewer)
	}
	return nil
}

// FormatIn returns the data format of the store in dir, which may be open. It is 0 if FORMAT is damaged.
func FormatIn(dir string) int { return readFormat(vfs.Default, dir).Format }

// readFormat returns what a folder's FORMAT says, or the zero record if that is damaged.
func readFormat(files vfs.FS, dir string) formatRecord {
	text, err := readSmallFile(files, files.PathJoin(dir, formatFile))
	if err != nil {
		return formatRecord{}
	}
	record, err := decodeFormat(text)
	if err != nil || record.Format > Format {
		return formatRecord{}
	}
	if record.Format < formatOfArchives {
		record.NoArchive = true
	}
	return record
}

// raiseFormat gives a store of an earlier release the current format. A failure must not keep a full or damaged
// store from being opened, so the next Open tries again.
func (s *Store) raiseFormat() {
	from := s.statedFormat().Format
	if from == Format {
		return
	}
	var err error
	if s.options.BeforeRaise != nil {
		err = s.options.BeforeRaise(s)
	}
	if err == nil {
		err = s.editFormat(func(r *formatRecord) { r.Format = Format })
	}
	if err != nil {
		s.log.Warn("data format not raised; the next start tries again", "error", err)
		return
	}
	s.log.Info("data format raised", "from", from, "to", Format)
}

// MayHaveArchive is false if the store is known to have no catalog of an archive.
func (s *Store) MayHaveArchive() bool { return !s.statedFormat().NoArchive }

// NoteArchive records durably whether the store has a catalog of an archive. It comes before the catalog's first row.
func (s *Store) NoteArchive(has bool) error {
	if s.options.ReadOnly || has == s.MayHaveArchive() {
		return nil
	}
	return s.editFormat(func(r *formatRecord) { *r = formatRecord{Format: Format, NoArchive: !has} })
}

func (s *Store) statedFormat() formatRecord {
	s.format.mu.Lock()
	defer s.format.mu.Unlock()
	return s.format.record
}

// editFormat writes the store's FORMAT anew, with a change.
func (s *Store) editFormat(edit func(*formatRecord)) error {
	s.format.mu.Lock()
	defer s.format.mu.Unlock()
	record := s.format.record
	edit(&record)
	if err := writeFormat(s.files, s.dir, record); err != nil {
		return err
	}
	s.format.record = record
	return nil
}

// writeFormat writes FORMAT durably and whole, or not at all.
func writeFormat(files vfs.FS, dir string, record formatRecord) error {
	record.Engine = "pebble"
	text, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("write %s: %w", formatFile, err)
	}
	path := files.PathJoin(dir, formatFile)
	if err := writeWhole(files, path, append(text, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

func writeWhole(files vfs.FS, path string, content []byte) error {
	temporary := path + ".tmp"
	file, err := files.Create(temporary, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := files.Rename(temporary, path); err != nil {
		return err
	}
	return syncDir(files, files.PathDir(path))
}

func syncDir(files vfs.FS, dir string) error {
	handle, err := files.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(handle.Sync(), handle.Close())
}

func readSmallFile(files vfs.FS, path string) ([]byte, error) {
	file, err := files.Open(path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(file, formatBytesMax))
	return content, errors.Join(err, file.Close())
}

// makeDir creates dir and its missing parents durably.
func makeDir(files vfs.FS, dir string) error {
	var parents []string
	for child := dir; ; {
		if _, err := files.Stat(child); err == nil {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		parent := files.PathDir(child)
		if parent == child {
			break
		}
		parents = append(parents, parent)
		child = parent
	}
	if err := files.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, parent := range parents {
		if err := syncDir(files, parent); err != nil {
			return err
		}
	}
	return nil
}
