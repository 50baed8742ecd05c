package copied

// WriteOriginal replaces a file with one whose text does not hold in a copy.
func WriteOriginal(path, text string) error { return renew(path, text) }

// ReadOriginal returns the text of WriteOriginal. It is empty if the file is missing, unreadable or a copy.
func ReadOriginal(path string) string {
	if noted, text := read(path); marksOf(path).fit(noted) {
		return text
	}
	return ""
}
