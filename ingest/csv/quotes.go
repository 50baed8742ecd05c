package csv

import (
	"bytes"
	"slices"
)

// marksAndSpace may surround a cell that was cut at its delimiters.
const marksAndSpace = "\" \r"

// Split returns the length of the first row of b, its line feed included; -1 when b has none that
// ends it. A row has several lines only if its quotes are valid, so a stray quotation mark costs one line.
func (d *Decoder) Split(b []byte) int { return d.cells.row(b, false) }

// row is Decoder.Split. If the text ends with b, the last row needs no line feed.
func (s *splitter) row(b []byte, atEnd bool) int {
	n := Split(b)
	if n < 0 && atEnd {
		n = len(b)
	}
	if first := bytes.IndexByte(b, '\n') + 1; first > 0 && first < n {
		if _, err := s.split(bytes.TrimRight(b[:n], "\r\n")); err != nil {
			return first
		}
	}
	return n
}

// joinsRows reports whether a valid row of some width is several rows between two stray quotation marks:
// its first and its last line are each as wide as a row, and have a time in the same column. In a table
// without times they have a number in the same column.
func (s *splitter) joinsRows(row []byte, width int) bool {
	end := bytes.IndexByte(row, '\n')
	if end < 0 {
		return false
	}
	first := bytes.Split(row[:end], []byte{s.delimiter})
	last := bytes.Split(row[bytes.LastIndexByte(row, '\n')+1:], []byte{s.delimiter})
	narrower := min(len(first), len(last))
	if len(first) != len(last) && narrower < width {
		return false
	}
	for i := range narrower {
		if p := timePattern(first[i]); p != nil && slices.Equal(p, timePattern(last[i])) {
			return true
		}
		if s.timeless && narrower >= width && numeric(bytes.Trim(first[i], marksAndSpace)) && numeric(bytes.Trim(last[i], marksAndSpace)) {
			return true
		}
	}
	return false
}

// timePattern returns the punctuation between the digits of a cell, after a 0. It is nil if the cell
// has too few digits for a time. The notation of times is not known yet when a survey cuts rows.
func timePattern(cell []byte) []byte {
	const digitsMin = 4
	pattern := []byte{'0'}
	digits := 0
	for _, c := range bytes.Trim(cell, marksAndSpace) {
		switch {
		case c >= '0' && c <= '9':
			digits++
		case c == '.' || c == ',': // Times may leave out the fraction of a second.
		case c < 'A' || c == '_':
			pattern = append(pattern, c)
		case digits == 0 && len(pattern) == 1: // The names of months differ, but a word is no digit.
			pattern = append(pattern, 'a')
		}
	}
	if digits < digitsMin {
		return nil
	}
	return pattern
}
