package csvtext

import "strings"

// Mark returns text as a cell. Text that looks marked gets one more apostrophe.
func Mark(text string) string {
	if formula(text) {
		return "'" + text
	}
	return text
}

// Unmark returns the text of a cell, and whether it was marked.
func Unmark[T string | []byte](cell T) (text T, marked bool) {
	if len(cell) > 0 && cell[0] == '\'' && formula(cell) {
		return cell[1:], true
	}
	return cell, false
}

// formula reports whether the first byte behind any apostrophes begins a formula.
func formula[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] != '\'' {
			return strings.IndexByte("=+-@\t\r", text[i]) >= 0
		}
	}
	return false
}
