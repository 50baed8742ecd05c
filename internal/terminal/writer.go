package terminal

import (
	"io"
	"strings"
	"sync"
	"unicode/utf8"
)

// Writer passes all that a command prints to a terminal through Text. Line feeds and tabs stay, and JSON keeps its meaning.
type Writer struct {
	To io.Writer
	// Progress lets a write begin by returning to the start of the line and erasing it, as a line of progress does.
	Progress bool

	mu   sync.Mutex
	rest string // the start of a character that the last write has cut
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out strings.Builder
	text := w.rest + string(p)
	if w.Progress && strings.HasPrefix(text, "\r") {
		after := strings.TrimPrefix(text[1:], "\x1b[K")
		out.WriteString(text[:len(text)-len(after)])
		text = after
	}
	text, w.rest = cutUnfinished(text)
	for {
		end := strings.IndexAny(text, "\n\t")
		if end < 0 {
			break
		}
		out.WriteString(Text(text[:end]))
		out.WriteByte(text[end])
		text = text[end+1:]
	}
	out.WriteString(Text(text))
	if _, err := io.WriteString(w.To, out.String()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// cutUnfinished cuts a text before a last character that lacks bytes.
func cutUnfinished(text string) (whole, rest string) {
	for i := max(len(text)-utf8.UTFMax+1, 0); i < len(text); i++ {
		if !utf8.FullRuneInString(text[i:]) {
			return text[:i], text[i:]
		}
	}
	return text, ""
}

// Unescaped returns what a Writer writes to, and any other writer itself. Who writes there calls Text.
func Unescaped(w io.Writer) io.Writer {
	if escaping, ok := w.(*Writer); ok {
		return escaping.To
	}
	return w
}
