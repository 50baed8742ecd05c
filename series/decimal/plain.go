package decimal

// IsPlain reports whether b is a number of digits with an optional sign and decimal point, such as -61.5.
//
// The InfluxDB and CSV decoders use it to decide whether a string field is really a measurement in quotes. It is
// stricter than Float, which would also take the commit hash 12e45 or the word "inf" for a number.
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
