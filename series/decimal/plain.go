package decimal

// IsPlain reports whether b has nothing but a sign, digits and a decimal point, such as -61.5.
// Texts that Float reads too, such as the commit 12e45 or the word "inf", are not plain.
func IsPlain(b []byte) bool {
	if len(b) > 0 && (b[0] == '-' || b[0] == '+') {
		b = b[1:]
	}
	points := 0
	for _, c := range b {
		if c == '.' {
			points++
		} else if c < '0' || c > '9' {
			return false
		}
	}
	return points <= 1 && len(b) > points
}
