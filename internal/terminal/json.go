package terminal

import (
	"fmt"
	"io"
	"unicode/utf8"
)

// JSONWriter makes lines of JSON safe to show on a terminal. It escapes what Text does, and the JSON keeps its meaning.
type JSONWriter struct {
	To   io.Writer
	rest []byte // the start of a character that the last write has cut
}

// Write implements io.Writer.
func (w *JSONWriter) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	out := make([]byte, 0, len(w.rest))
	for utf8.FullRune(w.rest) {
		r, size := utf8.DecodeRune(w.rest)
		if r != '\n' && commands(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
		w.rest = w.rest[size:]
	}
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
