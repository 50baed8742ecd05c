package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/ingest/csv"
	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/ingest/millis"
	"github.com/varve-db/varve/ingest/text"
	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/jsonl"
)

// Format is a format of lines.
type Format string

// The formats that files may have.
const (
	JSONLines   Format = "jsonl"
	Exposition  Format = "text"        // Prometheus's text format
	OpenMetrics Format = "openmetrics" // its successor
	Influx      Format = "influx"      // InfluxDB's line protocol
	CSV         Format = "csv"         // rows of cells
)

// LineOptions say how lines are read.
type LineOptions struct {
	Now       time.Time // of lines without a time
	Precision string    // unit of times in the line protocol: ns, us, ms, s, m or h; empty: see influx.ParsePrecision
	Keep1970  bool      // A time in 1970 is meant, also if a coarser unit gives a plausible date.
	Database  string    // the label db of lines in the line protocol
	NullIsNaN bool      // null in JSON lines is the usual NaN, not a stale marker
	Page      CodePage  // in which the file is
	Table     TableOptions
	Name      string // of the file in reports; default: its path
}

// ErrPrecision means a unit of time that the line protocol does not know.
var ErrPrecision = errors.New("unknown precision")

// lines is how the lines of a format are read.
type lines struct {
	// decode adds what a line holds to a batch.
	decode func(dst *series.Batch, line []byte) error
	// split returns the length of the first line with its end; not above 0 when
	// the end is missing.
	split func([]byte) int
	// ordered means that a line cannot be read without those before it.
	ordered bool
	// open reports whether lines that come may change what was decoded last; nil:
	// they never do.
	open func() bool
	// strings counts the values that are no numbers; nil: the format has none.
	strings *int
	// influx is nil for other formats.
	influx *influxReader
	// unit is that of the timestamps, for timeunit.Refuse.
	unit time.Duration
	// guessed says that the size of a timestamp has told its unit; nil: it never does.
	guessed *bool
	// nanos is what the time of the last line has lost; nil: the format has only milliseconds.
	nanos *int32
	// spreader gives each point a millisecond of its own; nil: the report counts the points that share one as lost.
	spreader *millis.Spreader
	// fine is that of the part.
	fine *fineTimes
	// repeatedHour counts the lines whose time the clock shows twice; nil: the format has no local times.
	repeatedHour *int
	// piped means that the producer may be slow.
	piped bool
}

// jsonLines are lines of JSON.
func jsonLines(nullIsNaN bool) lines {
	return lines{decode: (&jsonl.Decoder{NullIsNaN: nullIsNaN}).Line, split: endOfLine}
}

// lines returns how lines are read.
func (f Format) lines(o LineOptions) (lines, error) {
	switch f {
	case JSONLines:
		l := jsonLines(o.NullIsNaN)
		l.unit = time.Millisecond
		return l, nil
	case Exposition, OpenMetrics:
		var d text.Decoder
		d.Begin(text.Options{OpenMetrics: f == OpenMetrics, Timestamp: o.Now.UnixMilli(), Literal: o.Keep1970})
		return lines{decode: d.Line, split: endOfLine, ordered: true, open: d.Open, nanos: &d.Nanos, guessed: &d.Guessed}, nil
	case CSV:
		var d csv.Decoder
		o.Table.Now = o.Now.UnixMilli()
		if o.Table.Unmarked != nil {
			o.Table.Unmarked.Store(0) // A table may be read again.
		}
		d.Begin(o.Table)
		return lines{
			decode: d.Line, split: d.Split, ordered: true, strings: &d.Strings, nanos: &d.Nanos, repeatedHour: &d.RepeatedHour,
			unit: csv.TimeUnit(o.Table.Columns),
		}, nil
	case Influx:
		var d influxReader
		if o.Keep1970 {
			o.Precision = cmp.Or(o.Precision, "ns")
		}
		precision, err := influx.ParsePrecision(o.Precision)
		if err != nil {
			return lines{}, fmt.Errorf("%w: %w", ErrPrecision, err)
		}
		d.Begin(influx.Options{Database: o.Database, Precision: precision, Now: o.Now.UnixMilli()})
		// The lines are ordered because a string may hold ends of lines.
		return lines{
			decode: d.line, split: influx.Split, ordered: true, strings: &d.Strings, influx: &d, nanos: &d.Nanos,
			unit: precision.Unit(), guessed: &d.Guessed, spreader: new(millis.Spreader),
		}, nil
	}
	return lines{}, fmt.Errorf("unknown format %q", f)
}

// lineFile is a file of lines.
type lineFile struct {
	path    string
	stdin   io.Reader
	format  Format
	options LineOptions
	whole   bool          // it can only be read from its start to its end
	once    bool          // it is a pipe
	bytes   int64         // of a part
	strings *int          // of the last reading
	influx  *influxReader // of the last reading
	guessed *bool         // of the last reading
	oddTime atomic.Int64  // see watchTimes

	repeatedHour *int // of the last reading
}

// OpenLines reads a file of lines, however it was saved or compressed: see intake; -
// is stdin. Files in UTF-8 that are not compressed, and whose lines do not depend on
// each other, are read in parts of 64 MiB.
func OpenLines(path string, stdin io.Reader, format Format, o LineOptions) (Source, error) {
	l, err := format.lines(o)
	if err != nil {
		return nil, err
	}
	f := &lineFile{path: path, stdin: stdin, format: format, options: o, whole: l.ordered || path == "-", bytes: filePartBytes}
	if path == "-" {
		return f, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // a pipe can be read once
		f.whole = true
		f.once = true
		return f, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	in, err := texts().Open(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	defer in.Close()
	f.whole = f.whole || in.Grows()
	return f, nil
}

// texts opens files. They may need more memory than a server gives to a stranger.
func texts() *intake.Opener { return &intake.Opener{WindowBytesMax: 512 << 20} }

// Name implements Source.
func (l *lineFile) Name() string { return cmp.Or(l.options.Name, l.path) }

// Skipped implements Skipper.
func (l *lineFile) Skipped() []string {
	if l.strings == nil || *l.strings == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s of string fields, because a sample is a number", readable.Plural(*l.strings, "value"))}
}

// Close implements Source.
func (l *lineFile) Close() error { return nil }

const filePartBytes = 64 << 20

// Parts implements Source.
func (l *lineFile) Parts(context.Context) ([]Part, error) {
	if l.path == "-" {
		return []Part{{Name: "all", Size: 1, once: true}}, nil
	}
	info, err := os.Stat(l.path)
	if err != nil {
		return nil, err
	}
	if l.whole {
		return []Part{{Name: "all", Size: info.Size(), once: l.once}}, nil
	}
	var parts []Part
	for from := int64(0); from < info.Size(); from += l.bytes {
		to := min(from+l.bytes, info.Size())
		parts = append(parts, Part{Name: fmt.Sprintf("bytes %d-%d", from, to), Size: to - from, from: from, to: to})
	}
	return parts, nil
}

// Read implements Source. A line belongs to the part in which it starts.
func (l *lineFile) Read(ctx context.Context, part Part, to Sink) error {
	how, err := l.format.lines(l.options)
	if err != nil {
		return err
	}
	l.strings = how.strings
	l.influx = how.influx
	l.guessed = how.guessed
	if l.options.Keep1970 {
		how.unit = 0
	}
	l.repeatedHour = how.repeatedHour
	how.fine = part.fine
	how.decode = l.watchTimes(how.decode)
	if l.path == "-" {
		return how.readPipe(ctx, l.stdin, l.options.Page, to)
	}
	file, err := os.Open(l.path)
	if err != nil {
		return err
	}
	defer file.Close()
	if !l.whole {
		return how.readRange(ctx, file, part, to)
	}
	if l.once {
		return how.readPipe(ctx, file, l.options.Page, to)
	}
	return how.readText(ctx, file, l.options.Page, to)
}

// readPipe is readText, but returns at the end of ctx although the producer is silent.
// Nothing can interrupt a read of standard input, so the goroutine then ends with that read.
func (l lines) readPipe(ctx context.Context, in io.Reader, page CodePage, to Sink) error {
	r, w := io.Pipe()
	defer func() { _ = r.Close() }()
	defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	l.piped = true
	return l.readText(ctx, r, page, to)
}

// readText reads the lines of a text, however it was saved.
func (l lines) readText(ctx context.Context, in io.Reader, page CodePage, to Sink) error {
	text, err := texts().Open(in)
	if err != nil {
		return err
	}
	defer text.Close()
	return l.read(ctx, page.decode(text), to)
}

// readRange reads the lines that start in a part of a file.
func (l lines) readRange(ctx context.Context, file *os.File, part Part, to Sink) error {
	from := part.from
	if from > 0 {
		// The line that the byte before belongs to is the part's before.
		if _, err := file.Seek(from-1, io.SeekStart); err != nil {
			return err
		}
		skipped, err := skipLine(bufio.NewReader(file))
		if err != nil {
			return err
		}
		from += skipped - 1
	}
	if from >= part.to {
		return nil
	}
	if _, err := file.Seek(from, io.SeekStart); err != nil {
		return err
	}
	end := part.to
	if _, err := file.Seek(part.to-1, io.SeekStart); err != nil {
		return err
	}
	rest, err := skipLine(bufio.NewReader(file)) // to the end of the last line
	if err != nil {
		return err
	}
	end += rest - 1
	return l.readText(ctx, io.NewSectionReader(file, from, end-from), CodePage{}, to)
}

// skipLine returns how many bytes there are up to the end of a line.
func skipLine(r *bufio.Reader) (int64, error) {
	var n int64
	for {
		piece, err := r.ReadSlice('\n')
		n += int64(len(piece))
		switch {
		case err == nil, errors.Is(err, io.EOF):
			return n, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return n, err
		}
	}
}

func endOfLine(b []byte) int { return bytes.IndexByte(b, '\n') + 1 }

// lineBytesMax bounds a line.
const lineBytesMax = 64 << 20

// lastLength returns the length of the first line of b, with which the text ends. The last line needs
// no line feed, and a quotation mark that is never closed costs only its own line.
func (l lines) lastLength(b []byte) int {
	ended := append(bytes.Clone(b), '\n')
	n := l.split(ended)
	if n <= 0 {
		n = endOfLine(ended)
	}
	return min(n, len(b))
}

func (l lines) scanner(in io.Reader) *bufio.Scanner {
	scanner := bufio.NewScanner(in)
	scanner.Buffer(make([]byte, 64<<10), lineBytesMax)
	scanner.Split(func(b []byte, atEOF bool) (int, []byte, error) {
		if n := l.split(b); n > 0 {
			return n, b[:n], nil
		}
		if atEOF && len(b) > 0 {
			n := l.lastLength(b)
			return n, b[:n], nil
		}
		return 0, nil, nil
	})
	return scanner
}

// read decodes lines and sends what they hold.
func (l lines) read(ctx context.Context, in io.Reader, to Sink) error {
	pack := &packer{to: to, packed: l.fine, unit: l.unit, spreader: l.spreader}
	var b series.Batch
	if l.piped {
		in = l.paced(in, pack, &b)
	}
	scanner := l.scanner(in)
	next := 1
	for scanner.Scan() {
		number := next
		next += max(1, bytes.Count(scanner.Bytes(), []byte("\n")))
		if err := ctx.Err(); err != nil {
			return err
		}
		before := len(b.Timestamps)
		err := l.decode(&b, intake.Line(bytes.TrimRight(scanner.Bytes(), "\n")))
		if errors.Is(err, influx.ErrMixed) || errors.Is(err, influx.ErrBrokenExport) {
			return fmt.Errorf("line %d: %w", number, err)
		} else if err != nil {
			to.Lost(Loss{Reason: "malformed_line", N: 1, Example: fmt.Sprintf("line %d: %v", number, err)})
			continue
		}
		if l.nanos != nil {
			pack.decoded.set(before, len(b.Timestamps), *l.nanos)
		}
		if l.open != nil && l.open() {
			continue
		}
		if len(b.Timestamps) >= requestSamplesMax/10 || b.MemoryBytes() > requestBytesMax {
			if err := moveOn(pack, &b); err != nil {
				return err
			}
		}
	}
	if err := scanner.Err(); errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("a line has more than %d MiB", lineBytesMax>>20)
	} else if err != nil {
		return err
	}
	if err := moveOn(pack, &b); err != nil {
		return err
	}
	return pack.flush()
}

// moveOn packs what was decoded.
func moveOn(pack *packer, b *series.Batch) error {
	if pack.spreader != nil {
		pack.spreader.Spread(b, pack.decoded.nanos, 0)
	}
	timeunit.Refuse(b, pack.unit, &b.Refused)
	if err := pack.repack(b); err != nil {
		return err
	}
	if b.MemoryBytes() > 2*requestBytesMax {
		*b = series.Batch{}
	}
	b.Reset()
	return nil
}
