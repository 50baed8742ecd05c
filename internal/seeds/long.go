package seeds

import (
	"os"
	"strconv"
	"testing"
)

// Long reports whether tests run in their long form. VARVE_LONG=1 asks for it.
func Long() bool {
	value := os.Getenv("VARVE_LONG")
	return value != "" && value != "0"
}

// Count returns how many seeds, rounds or rows a test takes: short, or long with VARVE_LONG=1.
// A number in the environment variable name overrides both. Any other value fails the test,
// so that a mistyped soak does not pass in the short form.
func Count(t testing.TB, name string, short, long int) int {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		if Long() {
			return long
		}
		return short
	}
	count, err := strconv.Atoi(value)
	if err != nil || count < 0 {
		t.Fatalf("%s is %q, but it must be a count such as %d", name, value, long)
	}
	return count
}
