package readable

import (
	"io"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/varve-db/varve/internal/terminal"
)

const (
	columnGap = 2
	// wrappedMin is the narrowest column whose text is worth wrapping.
	wrappedMin = 16
)

// Table is rows of equal length. Its cells may hold texts of others, which it escapes.
type Table struct {
	Rows [][]string
	// Right lists the columns that are aligned to the right.
	Right []int
}

// Add appends a row.
func (t *Table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

func (t *Table) widths() (widths []int, total int) {
	for _, row := range t.Rows {
		if widths == nil {
			widths = make([]int, len(row))
		}
		for i, cell := range row {
			widths[i] = max(widths[i], Width(terminal.Text(cell)))
		}
	}
	for _, w := range widths {
		total += w + columnGap
	}
	return widths, total - columnGap
}

// Write aligns the columns. If they are wider than columns, the widest ones wrap; nothing
// is cut. With 0 columns nothing wraps.
func (t *Table) Write(w io.Writer, columns int) error {
	widths, total := t.widths()
	for ; columns > 0 && total > columns && slices.Max(widths) > wrappedMin; total-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	var b strings.Builder
	for _, row := range t.Rows {
		cells, height := make([][]string, len(row)), 0
		for i, cell := range row {
			cells[i] = Wrap(terminal.Text(cell), widths[i])
			height = max(height, len(cells[i]))
		}
		for at := range height {
			b.WriteString(t.line(cells, at, widths) + "\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (t *Table) line(cells [][]string, at int, widths []int) string {
	var b strings.Builder
	for i, lines := range cells {
		text := ""
		if at < len(lines) {
			text = lines[at]
		}
		padding := strings.Repeat(" ", max(0, widths[i]-Width(text)))
		if slices.Contains(t.Right, i) {
			text, padding = padding+text, ""
		}
		b.WriteString(text + padding + strings.Repeat(" ", columnGap))
	}
	return strings.TrimRight(b.String(), " ")
}

// Wrap breaks a line at spaces into lines of at most so many columns, and within a word
// that is longer. It returns at least one line.
func Wrap(text string, columns int) []string {
	var lines []string
	start, used, space := 0, 0, -1
	for i, r := range text {
		w := runeWidth(r)
		switch over := used+w > columns && i > start; {
		case over && r == ' ':
			lines = append(lines, text[start:i])
			start, used, space = i+1, 0, -1
			continue
		case over && space > start:
			lines = append(lines, text[start:space])
			start, used, space = space+1, Width(text[space+1:i]), -1
		case over:
			lines = append(lines, text[start:i])
			start, used = i, 0
		}
		if r == ' ' {
			space = i
		}
		used += w
	}
	return append(lines, text[start:])
}

// Width returns the columns that a text takes on a terminal.
func Width(text string) (columns int) {
	for _, r := range text {
		columns += runeWidth(r)
	}
	return columns
}

func runeWidth(r rune) int {
	switch kind := width.LookupRune(r).Kind(); {
	case r > unicode.MaxASCII && unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}
