package readable

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Unit says how a number is written.
type Unit int

// The units.
const (
	Plain Unit = iota
	Bytes
	BytesPerSecond
	Seconds
	PerSecond
	Ratio
	Timestamp
)

// Format writes a value with four significant digits, a plain one with six. It never
// rounds digits before the point.
func (u Unit) Format(v float64) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return strconv.FormatFloat(v, 'g', -1, 64)
	}
	switch u {
	case Bytes:
		names := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
		for ; len(names) > 1 && math.Abs(v) >= 1024; names = names[1:] {
			v /= 1024
		}
		return digits(v, 4) + " " + names[0]
	case BytesPerSecond:
		return Bytes.Format(v) + "/s"
	case Seconds:
		return seconds(v)
	case PerSecond:
		return digits(v, 4) + "/s"
	case Ratio:
		places := 4
		for v != 1 && places < 17 && digits(100*v, places) == "100" { // 99.999 % is not all
			places++
		}
		return digits(100*v, places) + " %"
	case Timestamp:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return digits(v, 6)
}

func seconds(v float64) string {
	switch size := math.Abs(v); {
	case size == 0:
		return "0 s"
	case size < 1e-6:
		return digits(v*1e9, 4) + " ns"
	case size < 1e-3:
		return digits(v*1e6, 4) + " µs"
	case size < 1:
		return digits(v*1e3, 4) + " ms"
	case size < 120:
		return digits(v, 4) + " s"
	case size < 7200:
		return digits(v/60, 4) + " min"
	case size < 172800:
		return digits(v/3600, 4) + " h"
	}
	return digits(v/86400, 4) + " d"
}

// digits rounds to so many significant digits, and groups those before the point in threes.
func digits(v float64, places int) string {
	size := math.Abs(v)
	if size == 0 {
		return "0"
	}
	if size < 1e-4 || size >= 1e15 {
		return strconv.FormatFloat(v, 'g', places, 64)
	}
	decimals := max(0, places-1-int(math.Floor(math.Log10(size))))
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(size, 'f', decimals, 64), ".")
	for at := len(whole) - 3; at > 0; at -= 3 {
		whole = whole[:at] + "," + whole[at:]
	}
	if v < 0 {
		whole = "-" + whole
	}
	return strings.TrimSuffix(whole+"."+strings.TrimRight(fraction, "0"), ".")
}

// Count writes a whole number in groups of three digits.
func Count[N int | int64](n N) string { return digits(float64(n), 15) }

// Counted puts a number before a noun whose plural ends in s.
func Counted[N int | int64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Count(n) + " " + noun
}

// Age writes a time span in whole units.
func Age(seconds float64) string {
	for _, unit := range []struct {
		name    string
		seconds float64
	}{{"d", 86400}, {"h", 3600}, {"min", 60}} {
		if seconds >= 2*unit.seconds {
			return fmt.Sprintf("%.0f %s", math.Floor(seconds/unit.seconds), unit.name)
		}
	}
	return fmt.Sprintf("%.0f s", max(seconds, 0))
}
