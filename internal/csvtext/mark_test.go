package csvtext

import (
	"strings"
	"testing"
)

func FuzzMark(f *testing.F) {
	for _, text := range []string{"", "'", "=1+1", "'=1", "''@a", "'tis", "a-b", "-", "\tx"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cell := Mark(text)
		if back, marked := Unmark(cell); back != text || marked != (cell != text) || strings.IndexAny(cell, "=+-@\t\r") == 0 {
			t.Errorf("%q is written as %q and read as %q", text, cell, back)
		}
	})
}
