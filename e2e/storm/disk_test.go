//go:build e2e

package storm

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const diskSize = "size=4g"

// newDisk returns a folder, which is a file system of its own where the test may mount one.
func (s *storm) newDisk() string {
	folder := s.t.TempDir()
	if isolated {
		s.must(unix.Mount("storm", folder, "tmpfs", 0, diskSize))
		s.t.Cleanup(func() { s.must(unix.Unmount(folder, unix.MNT_DETACH)) })
	}
	return folder
}

// fill shrinks the disk of a node until so many MiB are free.
func (s *storm) fill(n *node, freeMiB int64) (undo func()) {
	disk := filepath.Dir(n.Folder)
	s.await("the disk shrinks", func() error { // it fails if the node has just taken more
		var stat unix.Statfs_t
		s.must(unix.Statfs(disk, &stat))
		used := int64(stat.Blocks-stat.Bfree) * stat.Bsize
		return unix.Mount("storm", disk, "tmpfs", unix.MS_REMOUNT, fmt.Sprint("size=", used+freeMiB<<20))
	})
	s.notef("  %s has %d MiB free", n, freeMiB)
	return func() {
		s.must(unix.Mount("storm", disk, "tmpfs", unix.MS_REMOUNT, diskSize))
		s.notef("  %s has space", n)
	}
}

// delaySyncs has strace hold up each sync of a node.
func (s *storm) delaySyncs(n *node, delay time.Duration) (undo func()) {
	tracer := command(s.t.Context(), "strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()), "-p", fmt.Sprint(n.Process.Process.Pid))
	tracer.Stderr = os.Stderr
	s.must(tracer.Start())
	s.await("strace is attached", func() error {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.Process.Pid))
		if err == nil && regexp.MustCompile(`TracerPid:\s+0\n`).Match(status) {
			return errNotYet
		}
		return err
	})
	s.notef("  each sync of %s takes %v", n, delay)
	return func() {
		_ = tracer.Process.Signal(syscall.SIGTERM) // it ends with the node, too
		_ = tracer.Wait()                          // the signal is its error
		s.notef("  the disk of %s is fast", n)
	}
}

// tables is the kind of the files that hold most rows.
const tables = "store/N.sst"

var digits = regexp.MustCompile(`[0-9]+`)

// files returns the paths of a node's files that are not empty. Their kind is their name in the
// folder with N for each number.
func (s *storm) files(n *node) map[string][]string {
	kinds := map[string][]string{}
	s.must(fs.WalkDir(os.DirFS(n.Folder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // a running node removes files
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			kind := digits.ReplaceAllString(name, "N")
			kinds[kind] = append(kinds[kind], filepath.Join(n.Folder, name))
		}
		return nil
	}))
	return kinds
}

func (s *storm) fileKinds(n *node) []string { return slices.Sorted(maps.Keys(s.files(n))) }

// flipBits changes single bits in files of one kind, and returns how many.
func (s *storm) flipBits(n *node, kind string, bits int) int {
	paths := s.files(n)[kind]
	var places []string
	for ; bits > 0 && len(paths) > 0; bits-- {
		path := paths[s.dice.IntN(len(paths))]
		bit := s.dice.IntN(8)
		at, err := flipBit(path, s.dice.Float64(), bit)
		if os.IsNotExist(err) {
			continue
		}
		s.must(err)
		places = append(places, fmt.Sprintf("%s@%d.%d", filepath.Base(path), at, bit))
	}
	s.notef("  flip %d bits of %s: %v", len(places), n, places)
	return len(places)
}

// flipBit changes a bit of the byte at a share of the file's length.
func flipBit(path string, share float64, bit int) (at int64, _ error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	at = int64(share * float64(info.Size()))
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		return 0, err
	}
	b[0] ^= 1 << bit
	_, err = f.WriteAt(b[:], at)
	return at, err
}
