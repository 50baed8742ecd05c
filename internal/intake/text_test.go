package intake

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"
)

func gzipped(t testing.TB, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func zstandard(t testing.TB, text string) string {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	return string(w.EncodeAll([]byte(text), nil))
}

func framed(t testing.TB, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := snappy.NewBufferedWriter(&b)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func wide(t testing.TB, order unicode.Endianness, mark unicode.BOMPolicy, text string) string {
	t.Helper()
	out, err := unicode.UTF16(order, mark).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// readers read in pieces of all sizes.
var readers = map[string]func(io.Reader) io.Reader{
	"at once":      func(r io.Reader) io.Reader { return r },
	"a byte":       iotest.OneByteReader,
	"end with all": iotest.DataErrReader,
}

func TestATextIsReadHoweverItWasSaved(t *testing.T) {
	const clean = "# grün\nroom 21\nroom 22\n"
	long := "room{text=\"" + strings.Repeat("x", 3*startBytes) + "\"} 1\nroom 2\n"
	returns := func(s string) string { return strings.ReplaceAll(s, "\n", "\r") }
	for name, c := range map[string]struct{ sent, want string }{
		"empty":                   {"", ""},
		"clean":                   {clean, clean},
		"one byte":                {"x", "x"},
		"mark":                    {"\xef\xbb\xbf" + clean, clean},
		"two marks":               {"\xef\xbb\xbf\xef\xbb\xbf" + clean, clean},
		"mark alone":              {"\xef\xbb\xbf", ""},
		"UTF-16":                  {wide(t, unicode.LittleEndian, unicode.UseBOM, clean), clean},
		"UTF-16 big end":          {wide(t, unicode.BigEndian, unicode.UseBOM, clean), clean},
		"gzip":                    {gzipped(t, clean), clean},
		"gzip of UTF-16":          {gzipped(t, wide(t, unicode.LittleEndian, unicode.UseBOM, clean)), clean},
		"two gzips":               {gzipped(t, clean) + gzipped(t, clean), clean + clean},
		"zstd":                    {zstandard(t, clean), clean},
		"zstd after a skip frame": {"\x50\x2a\x4d\x18\x01\x00\x00\x00x" + zstandard(t, clean), clean},
		"snappy frames":           {framed(t, clean), clean},
		"CR":                      {returns(clean), clean},
		"CR, one line":            {"room 21\r", "room 21\n"},
		"CR and a last LF":        {returns("room 21\nroom 22") + "\n", "room 21\nroom 22\n"},
		"CR, a long line":         {returns(long), long},
		"long line":               {long, long},
		"CR LF":                   {"a 1\r\nb 2\r\n", "a 1\r\nb 2\r\n"},
		"CR CR LF":                {"a 1\r\r\nb 2\r\r\n", "a 1\r\r\nb 2\r\r\n"},
		"CR in a help text":       {"# HELP a b.\r\\nc\n# TYPE a gauge\na 1\n", "# HELP a b.\r\\nc\n# TYPE a gauge\na 1\n"},
		"CR in a value":           {"m text=\"1%\r2%\",n=1\nm n=2\n", "m text=\"1%\r2%\",n=1\nm n=2\n"},
		"CR in UTF-16":            {wide(t, unicode.LittleEndian, unicode.UseBOM, returns(clean)), clean},
		"code page":               {"\xf6l 1\n", "\xf6l 1\n"},
		"mark and a bad byte":     {"\xef\xbb\xbfgr\xfcn", "gr\xfcn"},
		"CR after an inch":        {returns("# HELP a 3.5\" disks\na 1\n"), "# HELP a 3.5\" disks\na 1\n"},
	} {
		for how, pieces := range readers {
			var o Opener
			for range 2 { // with what the first one gave back
				text, err := o.Open(pieces(strings.NewReader(c.sent)))
				if err != nil {
					t.Fatalf("%s, %s: %v", name, how, err)
				}
				got, err := io.ReadAll(text)
				if err != nil || string(got) != c.want {
					t.Errorf("%s, %s: %q, %v; want %q", name, how, got, err, c.want)
				}
				text.Close()
			}
		}
	}
}

func TestWhatIsNoTextIsNamed(t *testing.T) {
	whole := gzipped(t, strings.Repeat("room 21\n", 1000))
	for sent, want := range map[string]string{
		"PK\x03\x04\x14\x00\x06\x00": "workbook",
		"\xfd7zXZ\x00\x00\x04":       "xz",
		"BZh91AY&SY\x00":             "bzip2",
		"r\x00o\x00o\x00m\x00":       "UTF-16",
		whole[:len(whole)-5]:         "unpack gzip: unexpected EOF",
		whole[:5]:                    "unpack gzip: unexpected EOF",
		gzipped(t, gzipped(t, "a1")): "compressed twice",
	} {
		_, err := Whole([]byte(sent))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.10q: %v, want %q", sent, err, want)
		}
	}
}

func TestAFailureOfTheSourceIsTold(t *testing.T) {
	broken := errors.New("broken")
	var o Opener
	for _, start := range []string{"", "room 21", "room 21\nroom 22\n", strings.Repeat("x", 2*startBytes)} {
		text, err := o.Open(io.MultiReader(strings.NewReader(start), iotest.ErrReader(broken)))
		if err == nil {
			_, err = io.ReadAll(text)
			text.Close()
		}
		if !errors.Is(err, broken) {
			t.Errorf("after %d bytes: %v", len(start), err)
		}
	}
}

func TestWholeFilesHaveLineFeedsOnly(t *testing.T) {
	got, err := Whole([]byte("\xef\xbb\xbfa: 1\r\r\nb: 2\r\nc: 3\rd: 4\ne: 5\r"))
	if want := "a: 1\nb: 2\nc: 3\nd: 4\ne: 5\n"; err != nil || string(got) != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func BenchmarkACleanTextCostsNothing(b *testing.B) {
	body := []byte(strings.Repeat("room_temperature{room=\"a\"} 21\n", 1000))
	buf := make([]byte, 64<<10)
	var o Opener
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		text, err := o.Open(bytes.NewReader(body))
		if err != nil {
			b.Fatal(err)
		}
		for err == nil {
			_, err = text.Read(buf)
		}
		text.Close()
	}
}
