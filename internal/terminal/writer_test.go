package terminal

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAWriterEscapesAlsoAcrossWrites(t *testing.T) {
	for text, want := range map[string]string{
		"[\"ü😀\u009b\u202e\x7f\"]\n": `["ü😀\u009b\u202e\u007f"]` + "\n",
		"a,\x1b]0;T\a\tb\r\n":        `a,\x1b]0;T\a` + "\tb" + `\r` + "\n",
		"\x9b\xe2\x80\n":             `\x9b\xe2\x80` + "\n",
	} {
		for _, from := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			var out strings.Builder
			if _, err := io.Copy(&Writer{To: &out}, from); err != nil || out.String() != want {
				t.Errorf("%q: got %q, %v", text, out.String(), err)
			}
		}
	}
}

func TestOnlyTheStartOfAWriteErasesALine(t *testing.T) {
	var out strings.Builder
	_, err := io.WriteString(&Writer{To: &out, Progress: true}, "\r\x1b[Kfile a\r\x1b[K")
	if want := "\r\x1b[K" + `file a\r\x1b[K`; err != nil || out.String() != want {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
