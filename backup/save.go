package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/health"
)

// Options tune Save, Restore and Verify. The zero value works.
type Options struct {
	Version string // of the program, for the manifest
	// Parallel is how many files are copied at a time; default 4.
	Parallel int
	// Trust skips reading back what was uploaded.
	Trust bool
	// Progress is called as bytes are dealt with, by several goroutines.
	Progress func(done, total int64)
	// Now and Random name backups; they must be set for Save.
	Now    func() time.Time
	Random func() uint64
	// Source, Node and Warnings go into the manifest.
	Source, Node string
	Warnings     []string
}

func (o Options) withDefaults() Options {
	if o.Parallel <= 0 {
		o.Parallel = 4
	}
	if o.Progress == nil {
		o.Progress = func(int64, int64) {}
	}
	return o
}

// Report is what an operation did.
type Report struct {
	Name        string `json:"name"` // of the backup
	Files       int    `json:"files"`
	Bytes       int64  `json:"bytes"`
	CopiedFiles int    `json:"copiedFiles"` // the rest was there
	CopiedBytes int64  `json:"copiedBytes"`
	// Shards is how many the backup has, if it is of a cluster with several.
	Shards int `json:"shards,omitempty"`
	// MendedFiles are those of CopiedFiles that the repository had lost, archived or damaged.
	MendedFiles int `json:"mendedFiles,omitempty"`
}

// Save copies the files of from, which must not change meanwhile, into a new
// backup. Content that the repository holds is not sent again. When Save fails
// there is no new backup; what was sent serves the next attempt.
func Save(ctx context.Context, from fs.FS, to Repository, o Options) (Report, error) {
	m := newManifest(o)
	uploaded, err := Upload(ctx, from, to, o)
	if err != nil {
		return Report{}, err
	}
	// Somebody may have removed what was there at the start.
	held, err := listHoldings(ctx, to, nil)
	if err == nil {
		err = uploaded.check(held)
	}
	if err != nil {
		return Report{}, err
	}
	return uploaded.commit(ctx, m, to)
}

func newManifest(o Options) *Manifest {
	taken := o.Now().UTC()
	return &Manifest{
		Format: storeFormat, Version: o.Version, Taken: taken,
		Name: nameOf(taken, uint16(o.Random())), Source: o.Source, Node: o.Node, Warnings: o.Warnings,
	}
}

// Uploaded are files whose content a repository has. They are no backup until a manifest names them.
type Uploaded struct {
	Files       []File `json:"files"`
	CopiedFiles int    `json:"copiedFiles"` // the rest was there
	CopiedBytes int64  `json:"copiedBytes"`
	MendedFiles int    `json:"mendedFiles,omitempty"`
	About       *About `json:"about,omitempty"`
}

// Upload is Save without the manifest.
func Upload(ctx context.Context, from fs.FS, to Repository, o Options) (Uploaded, error) {
	files, err := listFiles(from)
	if err != nil {
		return Uploaded{}, fmt.Errorf("list files: %w", err)
	}
	files = slices.DeleteFunc(files, func(f File) bool { return f.Path == sumsFile })
	s := &saving{copying: copying{options: o.withDefaults(), total: (&Manifest{Files: files}).Bytes()}, from: from, to: to}
	if s.sound, err = readSums(from); err != nil {
		return Uploaded{}, err
	}
	c, err := listCatalog(ctx, to)
	if err != nil {
		return Uploaded{}, err
	}
	if s.held, err = listHoldings(ctx, to, c.marks); err != nil {
		return Uploaded{}, err
	}
	if s.proven, err = provenObjects(ctx, to, c.names); err != nil {
		return Uploaded{}, err
	}
	if err := s.each(ctx, files, func(ctx context.Context, i int) error { return s.save(ctx, &files[i]) }); err != nil {
		return Uploaded{}, err
	}
	return Uploaded{files, int(s.copied.Load()), s.copiedBytes.Load(), int(s.mended.Load()), readAbout(from)}, nil
}

// check returns nil if the objects of all files are among those held.
func (u Uploaded) check(held *holdings) error {
	for _, f := range u.Files {
		if !held.lists(f) {
			return fmt.Errorf("check %s: its object %s has gone from the repository: %w", f.Path, f.object(), ErrNotFound)
		}
	}
	return nil
}

// commit writes the manifest, which makes the files a backup.
func (u Uploaded) commit(ctx context.Context, m *Manifest, to Repository) (Report, error) {
	m.Files = u.Files
	m.About = u.About
	text, err := encodeManifest(m)
	if err != nil {
		return Report{}, err
	}
	if err := to.Put(ctx, backupsPrefix+m.Name+nameSuffix, bytes.NewReader(text), int64(len(text))); err != nil {
		return Report{}, fmt.Errorf("store manifest: %w", err)
	}
	return Report{m.Name, len(m.Files), m.Bytes(), u.CopiedFiles, u.CopiedBytes, m.ShardCount(), u.MendedFiles}, nil
}

const nameLayout = "20060102T150405Z"

// nameOf returns the name of a backup: names are in the order in which backups were taken,
// also within a second, which their first four hexadecimal digits divide.
func nameOf(taken time.Time, random uint16) string {
	return fmt.Sprintf("%s-%04x%04x", taken.Format(nameLayout), int64(taken.Nanosecond())<<16/int64(time.Second), random)
}

// listFiles returns the files in from by path, their sums not known yet.
func listFiles(from fs.FS) ([]File, error) {
	var files []File
	err := fs.WalkDir(from, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a file", path)
		}
		files = append(files, File{Path: path, Size: info.Size()})
		return nil
	})
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return files, err
}

// provenObjects returns the objects of the newest backup, which were read back
// before it was written; none if its manifest cannot be read.
func provenObjects(ctx context.Context, in Repository, names []string) (map[string]bool, error) {
	if len(names) == 0 {
		return nil, nil
	}
	m, _, err := (&manifestReader{in: in}).load(ctx, names[len(names)-1])
	if m == nil {
		return nil, err
	}
	proven := make(map[string]bool, len(m.Files))
	for _, f := range m.Files {
		proven[f.object()] = true
	}
	return proven, nil
}

// copying is one operation over many files.
type copying struct {
	options     Options
	total       int64
	done        atomic.Int64
	copied      atomic.Int64
	copiedBytes atomic.Int64
}

func (c *copying) report(m *Manifest) Report {
	return Report{m.Name, len(m.Files), m.Bytes(), int(c.copied.Load()), c.copiedBytes.Load(), m.ShardCount(), 0}
}

func (c *copying) each(ctx context.Context, files []File, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Parallel)
	for i := range files {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return do(ctx, i)
		})
	}
	return group.Wait()
}

func (c *copying) advance(n int64) { c.options.Progress(c.done.Add(n), c.total) }

// saving is a backup being made.
type saving struct {
	copying
	from   fs.FS
	to     Repository
	held   *holdings
	mended atomic.Int64
	proven map[string]bool       // those that need not be read back
	sound  map[string]soundTable // by path
}

// save finds the sum of a file and uploads it unless it is there.
func (s *saving) save(ctx context.Context, f *File) error {
	if err := s.findSum(ctx, f); err != nil {
		return fmt.Errorf("read %s: %w", f.Path, err)
	}
	there, err := s.there(ctx, *f)
	if err == nil && !there {
		err = s.upload(ctx, *f)
		s.copied.Add(1)
		s.copiedBytes.Add(f.Size)
	}
	if err != nil {
		return fmt.Errorf("back up %s: %w", f.Path, err)
	}
	s.advance(f.Size)
	return nil
}

// findSum reads a file, unless it is a verified table.
func (s *saving) findSum(ctx context.Context, f *File) error {
	if table, known := s.sound[f.Path]; known && table.Size == f.Size {
		f.SHA256 = table.SHA256
		return nil
	}
	in, err := s.from.Open(f.Path)
	if err != nil {
		return err
	}
	f.SHA256, err = sumOf(ctx, in, f.Size)
	return errors.Join(err, in.Close())
}

// there reports whether the repository has the content of a file. What another
// attempt left, which was interrupted, is read first.
func (s *saving) there(ctx context.Context, f File) (bool, error) {
	if f.Size == 0 {
		return true, nil
	}
	if found, err := s.held.find(ctx, f); err != nil || found != available {
		if found != missing || s.proven[f.object()] {
			s.mended.Add(1)
		}
		return false, err
	}
	if s.options.Trust || s.proven[f.object()] {
		return true, nil
	}
	err := readObject(ctx, s.to, f)
	if errors.Is(err, ErrCorrupt) || errors.Is(err, ErrNotFound) || errors.Is(err, ErrArchived) {
		return false, nil
	}
	return err == nil, err
}

func (s *saving) upload(ctx context.Context, f File) error {
	in, err := s.from.Open(f.Path)
	if err != nil {
		return err
	}
	err = s.to.Put(ctx, f.object(), reader{ctx, s.checked(in, f)}, f.Size)
	if err = errors.Join(err, in.Close()); err != nil {
		return err
	}
	if !s.options.Trust {
		err = markDamage(ctx, s.to, f, readObject(ctx, s.to, f))
	}
	if err == nil && s.held.marks[f.mark()] {
		_ = s.to.Remove(ctx, f.mark()) // Else the survey after the backup reports the object.
	}
	return err
}

// readObject reads the object of a file and compares its sum.
func readObject(ctx context.Context, from Repository, f File) error {
	in, err := open(ctx, from, f)
	if err != nil {
		return err
	}
	sum, err := sumOf(ctx, in, f.Size)
	if err = errors.Join(err, in.Close()); err != nil {
		return fmt.Errorf("read back %s: %w", f.object(), err)
	}
	if sum != f.SHA256 {
		return fmt.Errorf("read back %s: %w: its SHA-256 is %s", f.object(), ErrCorrupt, sum)
	}
	return nil
}

// open reads the content of a file. Nothing is stored for an empty one.
func open(ctx context.Context, from Repository, f File) (io.ReadCloser, error) {
	if f.Size == 0 {
		return io.NopCloser(strings.NewReader("")), nil
	}
	in, err := from.Get(ctx, f.object())
	if err != nil {
		return nil, asDamage(err)
	}
	return failingDisk{in}, nil
}

// sumOf returns the SHA-256 of what in holds, which must be size bytes.
func sumOf(ctx context.Context, in io.Reader, size int64) (string, error) {
	h := sha256.New()
	n, err := copyContent(h, reader{ctx, in}, size)
	if err == nil && n != size {
		err = fmt.Errorf("%w: %d bytes instead of %d", ErrCorrupt, n, size)
	}
	return sumText(h), err
}

// copyContent is io.Copy for about size bytes, with fewer system calls for a large file.
func copyContent(to io.Writer, from io.Reader, size int64) (int64, error) {
	const bufferMin, bufferMax = 4 << 10, 256 << 10
	// The wrapper hides a file's ReadFrom, which would use a buffer of its own.
	return io.CopyBuffer(struct{ io.Writer }{to}, from, make([]byte, min(max(size, bufferMin), bufferMax)))
}

func sumText(h hash.Hash) string { return hex.EncodeToString(h.Sum(nil)) }

// reader ends with its context.
type reader struct {
	ctx context.Context
	in  io.Reader
}

func (r reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	health.Progress(r.ctx)
	return r.in.Read(p)
}
