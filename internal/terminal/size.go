package terminal

import (
	"os"
	"strconv"

	"golang.org/x/term"
)

// Size is what is known of the terminal behind a file.
type Size struct {
	Columns, Rows int
	Terminal      bool // whether it is one
}

// SizeOf returns the size of the terminal behind f. COLUMNS and LINES in the
// environment, which getenv reads, come first; without either it is 80 by 24.
func SizeOf(f *os.File, getenv func(string) string) Size {
	s := Size{Columns: 80, Rows: 24, Terminal: term.IsTerminal(int(f.Fd()))}
	if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 && rows > 0 {
		s.Columns, s.Rows = columns, rows
	}
	if n, err := strconv.Atoi(getenv("COLUMNS")); err == nil && n > 0 {
		s.Columns = n
	}
	if n, err := strconv.Atoi(getenv("LINES")); err == nil && n > 0 {
		s.Rows = n
	}
	return s
}
