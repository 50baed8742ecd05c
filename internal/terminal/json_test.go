package terminal

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestJSONIsEscapedAlsoAcrossWrites(t *testing.T) {
	var out strings.Builder
	_, err := io.Copy(&JSONWriter{To: &out}, iotest.OneByteReader(strings.NewReader("[\"ü\u009b\u202e\x7f\"]\n")))
	if want := `["ü\u009b\u202e\u007f"]` + "\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
