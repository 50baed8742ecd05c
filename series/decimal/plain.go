package decimal

import "bytes"

// IsPlain reports whether b is a number of digits with an optional sign and decimal point, such as -61.5.
// It may have an exponent with a sign, as programs print it in 9e-05.
//
// The InfluxDB and CSV decoders use it to decide whether a string field is really a measurement in quotes. It is
// stricter than Float, which would also take the commit hash 12e45 or the word "inf" for a number.
func IsPlain(b []byte) bool {
	if len(b) > 0 && isSign(b[0]) {
		b = b[1:]
	}
	points := 0
	for i, c := range b {
		switch {
		case c == '.':
			points++
		case c == 'e' || c == 'E':
			return points <= 1 && i > points && isSignedExponent(b[i+1:])
		case c < '0' || c > '9':
			return false
		}
	}
	return points <= 1 && len(b) > points
}

func isSign(c byte) bool { return c == '-' || c == '+' }

// isSignedExponent takes at most three digits, as a float has. So it leaves out an ID such as 123e-4567.
func isSignedExponent(b []byte) bool {
	const digitsMax = 3
	return len(b) >= 2 && len(b) <= 1+digitsMax && isSign(b[0]) && len(bytes.TrimLeft(b[1:], "0123456789")) == 0
}
