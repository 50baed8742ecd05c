package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/trailer"
)

// Exported says what an export wrote.
type Exported struct {
	// Caveat is a warning about the server, such as that it reads only one shard.
	Caveat  string
	Lines   int
	Bytes   int64 // before they are compressed
	Skipped int   // native histogram samples, for which the format has no place
	// Gone lists the times of which the server has only windows, as "a..b, c..d". Damaged
	// describes damaged data that it left out. Both are empty if the export is whole.
	Gone, Damaged string
	Gaps          []gap.Gap
	// Unconfirmed says that a proxy has dropped the server's report of what the export lacks.
	Unconfirmed bool
	Took        time.Duration
}

// Export writes what a server exports to a file, compressed if its name ends in
// .gz or .zst. The file appears under its name once it is whole; - is stdout.
func Export(ctx context.Context, from *Target, f Filter, path string, stdout io.Writer) (Exported, error) {
	began := time.Now()
	mint, maxt := f.bounds()
	reply, err := export(ctx, from.HTTP, strings.TrimSuffix(from.URL, "/"), nil, exportForm(f.Selectors, mint, maxt))
	if err != nil {
		return Exported{}, fmt.Errorf("export from %s: %w", from.URL, err)
	}
	defer reply.Body.Close()
	to, err := create(path, stdout)
	if err != nil {
		return Exported{}, err
	}
	e := Exported{Caveat: reply.Header.Get("Varve-Warning")}
	_, err = io.Copy(io.MultiWriter(&e, to), reply.Body)
	if err = to.finish(err); err != nil {
		return e, fmt.Errorf("export from %s: %w", from.URL, err)
	}
	e.Skipped = skippedHistograms(reply).N
	e.Gone, e.Damaged = reply.Header.Get(headerGone), damageOf(reply)
	e.Gaps, e.Unconfirmed = gapsOf(reply), trailer.Absent(reply)
	e.Took = time.Since(began)
	return e, nil
}

// Missing returns an error that names what the export lacks, or nil if it is whole.
func (e *Exported) Missing() error {
	var all []error
	if e.Skipped > 0 {
		all = append(all, fmt.Errorf("%d native histogram samples were left out: the format has no place for them", e.Skipped))
	}
	if e.Gone != "" {
		all = append(all, fmt.Errorf("samples are gone for %s: only downsampled windows are left, which an export cannot hold. "+
			"A backup has those on the disks, and a copy of archive.to has the archived ones", e.Gone))
	}
	if e.Damaged != "" {
		all = append(all, errors.New(e.Damaged))
	}
	if e.Unconfirmed {
		all = append(all, trailer.ErrDropped)
	}
	return errors.Join(all...)
}

// Write counts what is written. It refuses what does not begin as JSON lines do.
func (e *Exported) Write(p []byte) (int, error) {
	if e.Bytes == 0 && len(p) > 0 && p[0] != '{' {
		return 0, connect.ErrForeign
	}
	e.Bytes += int64(len(p))
	e.Lines += bytes.Count(p, []byte{'\n'})
	return len(p), nil
}

// export asks for an export.
func export(ctx context.Context, client *http.Client, base string, header http.Header, form url.Values) (*http.Response, error) {
	asking := http.Header{}
	maps.Copy(asking, header)
	trailer.Ask(asking)
	reply, err := connect.PostForm(ctx, client, base+"/api/v1/export", asking, form)
	if err != nil {
		return nil, err
	}
	if reply.StatusCode != http.StatusOK {
		defer reply.Body.Close()
		return nil, statusError(reply)
	}
	trailer.Receive(reply)
	return reply, nil
}

// skippedHistograms reads how many native histograms an export, whose body was
// read, has left out.
func skippedHistograms(reply *http.Response) Loss {
	text := cmp.Or(reply.Trailer.Get(headerSkipped), reply.Header.Get(headerSkipped))
	n, _ := strconv.Atoi(text) // absent: none
	return Loss{Reason: "native_histogram", N: n, Example: "JSON lines have no place for native histograms; import by remote-read instead"}
}

func setTime(form url.Values, name string, milliseconds int64) {
	if milliseconds != math.MinInt64 && milliseconds != math.MaxInt64 {
		form.Set(name, strconv.FormatFloat(float64(milliseconds)/1000, 'f', 3, 64))
	}
}

// WriteFile gives write a file as Export makes one.
func WriteFile(path string, stdout io.Writer, write func(io.Writer) error) error {
	to, err := create(path, stdout)
	if err != nil {
		return err
	}
	return to.finish(write(to))
}

// output is a file being written, perhaps through a compressor.
type output struct {
	io.Writer
	compressor io.Closer // nil without
	file       *os.File  // nil for stdout
	path       string
}

func create(path string, stdout io.Writer) (*output, error) {
	o := &output{Writer: stdout, path: path}
	if path != "-" {
		file, err := os.Create(path + ".part")
		if err != nil {
			return nil, err
		}
		o.Writer, o.file = file, file
	}
	switch {
	case strings.HasSuffix(path, ".gz"):
		z := gzip.NewWriter(o.Writer)
		o.Writer, o.compressor = z, z
	case strings.HasSuffix(path, ".zst"):
		z, err := zstd.NewWriter(o.Writer)
		if err != nil {
			return nil, o.finish(err)
		}
		o.Writer, o.compressor = z, z
	}
	return o, nil
}

// finish gives the file its name, or removes it after an error, which it returns.
func (o *output) finish(err error) error {
	if o.compressor != nil {
		err = errors.Join(err, o.compressor.Close())
	}
	if o.file == nil {
		return err
	}
	if err == nil {
		err = o.file.Sync()
	}
	err = errors.Join(err, o.file.Close())
	if err != nil {
		return errors.Join(err, os.Remove(o.file.Name()))
	}
	if err := os.Rename(o.file.Name(), o.path); err != nil {
		return err
	}
	return syncName(o.path)
}

// syncName makes the name of a file outlast a power cut. The user has chosen the directory, which may
// be writable but not readable, or lie on a share that syncs no directories. Neither is a failure.
func syncName(path string) error {
	err := platform.SyncFolder(filepath.Dir(path))
	if errors.Is(err, os.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
