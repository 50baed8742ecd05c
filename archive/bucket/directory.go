package bucket

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/s3client"
)

// ReceiptFolder has the receipts. Each archive has it, also the copy of a bucket. So it tells an archive from an empty mount point.
const ReceiptFolder = "rows"

const (
	// temporaryMark follows an object's name while its file is written.
	temporaryMark = ".unfinished-"
	// syncBytes are written between two syncs, so that a slow disk is not taken for one that hangs.
	syncBytes = 16 << 20
	readBytes = 1 << 20
)

// ownFolder matches the top-level directories of an archive. A mount may have others, such as lost+found.
var ownFolder = regexp.MustCompile(`^(raw|` + ReceiptFolder + `|([0-9]+[smhdw])+)$`)

// These errors lack the path, because queries show them to all tenants.
var (
	errNoDirectory = errors.New("the directory of archive.to does not exist: mount it, or create it for a new archive")
	errNoArchive   = errors.New("the directory of archive.to holds no archive, because it lacks " + ReceiptFolder +
		"/: mount the archive there, the same one on all nodes")
)

// directory keeps each object in a file of the same name. Each call opens the directory anew, so that it sees a later mount.
type directory struct {
	meters
	path     string
	mayBegin func() bool
	begun    atomic.Bool // this process has seen an archive there
	calls    fileCalls
}

// NewDirectory returns the archive in a directory, which it does not touch yet and never creates.
// A directory without an archive is unreachable, unless mayBegin reports that the store has yet to upload its first day.
func NewDirectory(name string, mayBegin func() bool, metrics prometheus.Registerer) (*Bucket, error) {
	whole, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	d := &directory{meters: newMeters(metrics), path: whole, mayBegin: mayBegin, calls: make(fileCalls, fileCallsMax)}
	return &Bucket{meters: d.meters, place: d, address: strings.TrimSuffix(filepath.ToSlash(whole), "/") + "/"}, nil
}

// IsTemporary reports whether a listed name is that of a file whose upload has not finished.
func IsTemporary(name string) (object string, ok bool) {
	folder, file := path.Split(name)
	file, _, ok = strings.Cut(file, temporaryMark)
	return folder + file, ok
}

// inRoot runs work in the directory. The handle keeps a write out of the bare mount point if the mount goes meanwhile.
func (d *directory) inRoot(work func(*os.Root) error) error {
	root, err := os.OpenRoot(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return errNoDirectory
	} else if err != nil {
		return withoutPath(err)
	}
	defer func() { _ = root.Close() }() // Nothing is written through this handle.
	if err := d.checkArchive(root); err != nil {
		return err
	}
	return withoutPath(work(root))
}

func (d *directory) checkArchive(root *os.Root) error {
	isNew := !d.begun.Load() && d.mayBegin() // before the look, because the first upload may come in between
	_, err := root.Stat(ReceiptFolder)
	switch {
	case err == nil:
		d.begun.Store(true)
	case !errors.Is(err, fs.ErrNotExist):
		return withoutPath(err)
	case !isNew:
		return errNoArchive
	}
	return nil
}

func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s in the directory of archive.to: %w", failed.Op, failed.Err)
	}
	return err
}

// withFile runs work on the file of an object.
func (d *directory) withFile(name string, work func(*os.File) error) error {
	return d.inRoot(func(root *os.Root) error {
		file, err := root.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return ErrMissing
		} else if err != nil {
			return err
		}
		return errors.Join(work(file), file.Close())
	})
}

// read returns fewer bytes only at the end of the file.
func (d *directory) read(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	var content []byte
	err := d.calls.run(ctx, getSilenceMax, func(func() error) error {
		return d.withFile(name, func(file *os.File) error {
			content = make([]byte, length)
			n, err := file.ReadAt(content, offset)
			content = content[:n]
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

func (d *directory) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	d.count(http.MethodGet)
	content, err := d.read(ctx, name, offset, length)
	d.received.Add(float64(len(content)))
	if err == nil && int64(len(content)) < length {
		return nil, tooShort(offset + length)
	}
	return content, err
}

func (d *directory) open(ctx context.Context, name string) (io.ReadCloser, error) {
	d.count(http.MethodGet)
	if _, err := d.read(ctx, name, 0, 0); err != nil {
		return nil, err
	}
	return io.NopCloser(bufio.NewReaderSize(&fileReader{ctx: ctx, directory: d, name: name}, readBytes)), nil
}

// fileReader holds no open file, because closing one can hang too.
type fileReader struct {
	ctx       context.Context // an io.Reader gets none when it is read
	directory *directory
	name      string
	offset    int64
}

// Read implements io.Reader.
func (r *fileReader) Read(p []byte) (int, error) {
	content, err := r.directory.read(r.ctx, r.name, r.offset, int64(len(p)))
	if err == nil && len(content) < len(p) {
		err = io.EOF
	}
	r.offset += int64(len(content))
	return copy(p, content), err
}

// expiry is always zero: nothing removes a file by itself.
func (d *directory) expiry(ctx context.Context, name string) (time.Time, error) {
	d.count(http.MethodHead)
	_, err := d.read(ctx, name, 0, 0)
	return time.Time{}, err
}

// put returns once the file and its name are durable.
func (d *directory) put(ctx context.Context, name string, content io.Reader, _ int64) error {
	d.count(http.MethodPut)
	return d.calls.run(ctx, fileSilenceMax, func(progress func() error) error {
		return d.inRoot(func(root *os.Root) error {
			for _, folder := range []string{ReceiptFolder, path.Dir(name)} {
				if err := root.MkdirAll(folder, 0o750); err != nil {
					return err
				}
			}
			temporary := name + temporaryMark + rand.Text() // Several nodes may write one receipt at once.
			err := writeSynced(root, temporary, content, progress)
			if err == nil {
				err = root.Rename(temporary, name)
			}
			if err != nil {
				_ = root.Remove(temporary) // An audit lists what stays.
				return err
			}
			return syncParents(root, name)
		})
	})
}

func writeSynced(root *os.Root, name string, content io.Reader, progress func() error) (err error) {
	file, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	for {
		n, err := io.Copy(file, io.LimitReader(content, syncBytes))
		if err == nil {
			err = errors.Join(file.Sync(), progress())
		}
		if err != nil || n < syncBytes {
			return err
		}
	}
}

func syncParents(root *os.Root, name string) error {
	for name != "." {
		name = path.Dir(name)
		folder, err := root.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(platform.SyncOpenFolder(folder), folder.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) list(ctx context.Context) ([]s3client.Object, error) {
	d.count(http.MethodGet)
	var all []s3client.Object
	err := d.calls.run(ctx, fileSilenceMax, func(progress func() error) error {
		return d.inRoot(func(root *os.Root) (err error) {
			all, err = listFiles(root, progress)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func listFiles(root *os.Root, progress func() error) (all []s3client.Object, err error) {
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		top, _, _ := strings.Cut(name, "/")
		switch {
		case errors.Is(err, fs.ErrNotExist): // It was renamed or removed meanwhile.
		case err != nil:
			return err
		case !info.IsDir():
			all = append(all, s3client.Object{Name: name, Size: info.Size(), Changed: info.ModTime()})
		case name != "." && !ownFolder.MatchString(top):
			return fs.SkipDir
		}
		return progress()
	})
	return all, err
}
