//go:build !linux

package copied

// birth is not known. The other systems let a copy keep that time, or let a new file inherit it.
func birth(string) string { return "" }
