package intake

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/varve-db/varve/internal/memory"
)

// startBytes is how far a text is looked ahead into.
const startBytes = 4 << 10

// signatureBytes is enough to tell the kind of a file.
const signatureBytes = 10

// markUTF8 is the byte-order mark of UTF-8. Those of UTF-16 begin with a greater byte.
const markUTF8 = "\xef\xbb\xbf"

// ErrForeign means that the bytes are those of another kind of file.
var ErrForeign = errors.New("this is no text")

// foreign are the first bytes of files that are sent by mistake. No text begins so.
var foreign = []struct{ start, what string }{
	{"PK\x03\x04", "a ZIP archive or a workbook (.xlsx): unpack it, or save it as text"},
	{"\xfd7zXZ\x00", "compressed with xz: unpack it, or use gzip or zstd"},
	{"BZh91AY&SY", "compressed with bzip2: unpack it, or use gzip or zstd"},
	{"7z\xbc\xaf\x27\x1c", "a 7z archive: unpack it"},
	{"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "a workbook (.xls): save it as text"},
}

// Text is a text in UTF-8 whose lines end in a line feed.
type Text struct {
	src      *bufio.Reader
	ends     lineEnds
	giveBack []func()
	grows    bool
}

// Open looks at the first bytes of r and returns the text that it holds. The caller
// closes it, which leaves r open.
func (o *Opener) Open(r io.Reader) (*Text, error) { return o.OpenCharged(r, nil) }

// OpenCharged is Open for the body of a request: see UnpackCharged.
func (o *Opener) OpenCharged(r io.Reader, account *memory.Account) (*Text, error) {
	t := &Text{}
	if err := o.open(t, r, account); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (o *Opener) open(t *Text, r io.Reader, account *memory.Account) error {
	start, err := o.readFrom(t, r)
	if err != nil {
		return err
	}
	if from, packed := compressionOf(start); packed {
		unpacked, giveBack, err := o.UnpackCharged(from, t.src, account)
		if err != nil {
			return err
		}
		t.giveBack = append(t.giveBack, giveBack)
		t.grows = true
		start, err = o.readFrom(t, unpacked)
		if err != nil {
			return err
		}
	}
	if err := checkText(start); err != nil {
		return err
	}
	// The decoder copies a text twice, in small pieces. Ordinary requests cannot have a mark, and are spared that.
	if len(start) > 0 && start[0] >= markUTF8[0] {
		t.grows = t.grows || start[0] != markUTF8[0]
		start, err = o.readFrom(t, transform.NewReader(t.src, unicode.BOMOverride(transform.Nop)))
		if err == nil && bytes.HasPrefix(start, []byte(markUTF8)) { // A program has read a mark as text, and saved it behind its own.
			_, err = t.src.Discard(len(markUTF8))
		}
	}
	return err
}

// readFrom makes r the source of t, and returns its first bytes.
func (o *Opener) readFrom(t *Text, r io.Reader) (start []byte, err error) {
	b, ok := o.starts.Get().(*bufio.Reader)
	if !ok {
		b = bufio.NewReaderSize(nil, startBytes)
	}
	b.Reset(r)
	t.src = b
	t.giveBack = append(t.giveBack, func() {
		b.Reset(nil)
		o.starts.Put(b)
	})
	start, err = b.Peek(signatureBytes)
	if err == io.EOF {
		return start, nil
	}
	return start, err
}

// compressionOf recognizes a compression by its first bytes: none of them begins a
// text.
func compressionOf(start []byte) (Compression, bool) {
	switch {
	case bytes.HasPrefix(start, []byte("\x1f\x8b\x08")):
		return Gzip, true
	case bytes.HasPrefix(start, []byte("\x28\xb5\x2f\xfd")):
		return Zstd, true
	case len(start) >= 4 && start[0]&0xf0 == 0x50 && string(start[1:4]) == "\x2a\x4d\x18": // a frame to skip
		return Zstd, true
	case bytes.HasPrefix(start, []byte("\xff\x06\x00\x00sNaPpY")):
		return SnappyFrames, true
	}
	return 0, false
}

// checkText names a file of another kind. A parser would report its bytes as thousands of bad lines.
func checkText(start []byte) error {
	if _, packed := compressionOf(start); packed {
		return fmt.Errorf("%w: it is compressed twice: unpack it once", ErrForeign)
	}
	if len(start) >= 2 && (start[0] == 0) != (start[1] == 0) {
		return fmt.Errorf("%w: it has zero bytes, as UTF-16 without a byte-order mark has: save it as UTF-8", ErrForeign)
	}
	for _, f := range foreign {
		if bytes.HasPrefix(start, []byte(f.start)) {
			return fmt.Errorf("%w: it is %s", ErrForeign, f.what)
		}
	}
	return nil
}

// Grows reports whether the text may be longer than what it was opened from.
func (t *Text) Grows() bool { return t.grows }

// Read implements io.Reader.
func (t *Text) Read(p []byte) (int, error) { return t.ends.read(t.src, p) }

// Close gives back what the text was read with.
func (t *Text) Close() {
	for _, giveBack := range t.giveBack {
		giveBack()
	}
	t.giveBack, t.src = nil, nil
}

// fileBytesMax bounds a file that is read as a whole.
const fileBytesMax = 64 << 20

// separators takes away what chats and wikis add to the end of a line: Unicode's
// separators of lines and paragraphs, which YAML takes for a line more.
var separators = strings.NewReplacer("\u2028\n", "\n", "\u2029\n", "\n", "\u0085\n", "\n")

// Whole returns the text that a file of settings holds. Every carriage return in it
// is the end of a line or a part of one.
func Whole(content []byte) ([]byte, error) { return WholeWithin(content, fileBytesMax) }

// WholeWithin is Whole for a text that may unpack to bytesMax.
func WholeWithin(content []byte, bytesMax int) ([]byte, error) {
	var o Opener
	t, err := o.Open(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	defer t.Close()
	text, err := io.ReadAll(io.LimitReader(t, int64(bytesMax)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > bytesMax {
		return nil, fmt.Errorf("the file has more than %.4g MiB", float64(bytesMax)/(1<<20))
	}
	out := text[:0]
	for i, c := range text {
		switch {
		case c != '\r':
			out = append(out, c)
		case i+1 == len(text) || text[i+1] != '\r' && text[i+1] != '\n':
			out = append(out, '\n')
		}
	}
	return []byte(separators.Replace(string(out))), nil
}
