package csv

import (
	"bytes"
	"strings"

	"github.com/varve-db/varve/series/decimal"
)

// blank reports whether there is nothing in cells.
func blank(cells [][]byte) bool {
	for _, c := range cells {
		if len(c) > 0 {
			return false
		}
	}
	return true
}

// missing are the words that programs put where there is no value.
var missing = map[string]bool{"": true, "-": true, "--": true, "null": true, "none": true, "n/a": true, "na": true, "#n/a": true, "#nv": true}

// undefined is Grafana's word for that.
const undefined = "undefined"

// Missing reports whether a cell says that there is no value.
func Missing(cell []byte) bool {
	const longest = 4
	cell = bytes.TrimSpace(cell)
	return string(cell) == undefined || len(cell) <= longest && missing[strings.ToLower(string(cell))]
}

// number reads a cell with the given decimal separator; 0 means a point, and nothing
// between thousands.
func number(cell []byte, separator byte) (float64, bool) {
	cell = withoutMark(bytes.TrimSpace(cell))
	if separator == 0 {
		return decimal.Float(cell)
	}
	if separator == '.' || bytes.IndexAny(cell, "0123456789") < 0 { // or a word
		if v, ok := decimal.Float(cell); ok {
			return v, true
		}
	}
	var buf [64]byte
	text, ok := ungrouped(buf[:0], cell, separator)
	if !ok {
		return 0, false
	}
	return decimal.Float(text)
}

// withoutMark removes the apostrophe that old exports of Grafana put before a negative number, as in '-18.5.
func withoutMark(cell []byte) []byte {
	if bytes.HasPrefix(cell, []byte("'-")) {
		return cell[1:]
	}
	return cell
}

// groupings are what stands between thousands, apart from the point or the comma that is
// not the decimal separator.
var groupings = []string{" ", "'", "\u00a0", "\u202f", "\u2009", "\u2019"}

// ungrouped appends a number to out with a decimal point and nothing between its
// thousands. It reports false where these are not groups of three.
func ungrouped(out, cell []byte, separator byte) ([]byte, bool) {
	other := byte(',' + '.' - separator)
	if rest, ok := bytes.CutPrefix(cell, []byte("\u2212")); ok { // the minus of word processors
		out, cell = append(out, '-'), rest
	} else if len(cell) > 0 && (cell[0] == '-' || cell[0] == '+') {
		out, cell = append(out, cell[0]), cell[1:]
	}
	whole, rest := cell, []byte(nil)
	if n := bytes.IndexAny(cell, string(separator)+"eE"); n >= 0 {
		whole, rest = cell[:n], cell[n:]
	}
	digits, groups := 0, 0 // digits since the last separator
	for i := 0; i < len(whole); {
		if c := whole[i]; c >= '0' && c <= '9' {
			out = append(out, c)
			digits++
			i++
			continue
		}
		width := 0
		if whole[i] == other {
			width = 1
		}
		for _, g := range groupings {
			if bytes.HasPrefix(whole[i:], []byte(g)) {
				width = len(g)
			}
		}
		if width == 0 || digits == 0 || digits > 3 || groups > 0 && digits != 3 || groups == 0 && whole[0] == '0' {
			return nil, false
		}
		digits, groups, i = 0, groups+1, i+width
	}
	if groups > 0 && digits != 3 {
		return nil, false
	}
	if len(rest) > 0 && rest[0] == separator {
		out, rest = append(out, '.'), rest[1:]
	}
	if bytes.IndexByte(rest, other) >= 0 || bytes.IndexByte(rest, separator) >= 0 {
		return nil, false
	}
	return append(out, rest...), true
}
