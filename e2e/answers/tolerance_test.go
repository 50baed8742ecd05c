//go:build e2e

package answers

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// agreement says why two replies count as the same, or "" if they do not. The two
// servers' clocks differed by at most skew milliseconds.
func agreement(name string, got, want value, skew int64) string {
	reason, same := "", false
	switch name {
	case "keys", "scan", "smembers", "sinter", "sunion", "sdiff", "sscan", "spop", "hkeys", "hvals":
		reason, same = "order", unordered(got, 1) == unordered(want, 1)
	case "zscan":
		reason, same = "order", unordered(canonicalScores(got), 2) == unordered(canonicalScores(want), 2)
	case "geodist", "geosearch", "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro":
		reason, same = "last digit", sameDistances(got, want)
	case "hgetall", "hscan":
		reason, same = "order", unordered(got, 2) == unordered(want, 2)
	case "randomkey", "srandmember", "hrandfield", "zrandmember":
		reason, same = "chance", shape(got) == shape(want)
	case "ttl", "expiretime":
		reason, same = "clock", near(got, want, 1+skew/1000)
	case "pttl", "pexpiretime":
		reason, same = "clock", near(got, want, skew)
	case "xpending", "xinfo":
		reason, same = "clock or tree size", sameStreamState(got, want, skew)
	}
	switch {
	case got.raw == want.raw:
		return "identical"
	case same:
		return reason
	case name[0] == 'z' || strings.HasPrefix(name, "bz"):
		if unsigned := strings.NewReplacer("$2\r\n-0\r\n", "$1\r\n0\r\n", ",-0\r\n", ",0\r\n"); got.raw == unsigned.Replace(want.raw) {
			return "negative zero"
		}
	}
	return ""
}

// unordered sorts the innermost array in runs of stride.
func unordered(v value, stride int) string {
	if len(v.items) == 0 {
		return v.raw
	}
	if len(v.items) == 2 && v.items[1].raw[0] == '*' {
		return v.items[0].raw + unordered(v.items[1], stride)
	}
	var runs []string
	for run := range slices.Chunk(v.items, stride) {
		runs = append(runs, run[0].raw+run[len(run)-1].raw)
	}
	slices.Sort(runs)
	return v.raw[:1] + strings.Join(runs, "")
}

// canonicalScores gives equal scores of ZSCAN the same spelling.
func canonicalScores(v value) value {
	for i := 1; len(v.items) == 2 && i < len(v.items[1].items); i += 2 {
		item := &v.items[1].items[i]
		if score, _ := strconv.ParseFloat(item.text, 64); item.text == "-0" {
			item.raw = "$1\r\n0\r\n"
		} else if math.Abs(score) >= 1e17 {
			item.raw = strconv.FormatFloat(score, 'g', -1, 64)
		}
	}
	return v
}

// sameDistances lets the fourth decimal differ by one: Go and C round sines differently.
func sameDistances(got, want value) bool {
	if len(want.items) > 0 {
		return slices.EqualFunc(got.items, want.items, sameDistances)
	}
	a, _ := strconv.ParseFloat(got.text, 64)
	b, _ := strconv.ParseFloat(want.text, 64)
	return got.raw == want.raw || math.Abs(math.Abs(a-b)-1e-4) < 1e-6
}

// shape keeps the types and lengths of aggregates, and drops strings and scores.
func shape(v value) string {
	if len(v.items) == 0 && v.raw[0] != ',' && (v.raw[0] != '$' || v.raw[1] == '-') {
		return v.raw
	}
	shapes := []string{v.raw[:1]}
	for _, item := range v.items {
		shapes = append(shapes, shape(item))
	}
	return "(" + strings.Join(shapes, "") + ")"
}

func near(got, want value, skew int64) bool {
	a, _ := strconv.ParseInt(got.text, 10, 64)
	b, _ := strconv.ParseInt(want.text, 10, 64)
	return got.raw[0] == ':' && want.raw[0] == ':' && min(a, b) >= 0 && max(a-b, b-a) <= skew
}

// sameStreamState lets times and the size of Redis's radix tree differ.
func sameStreamState(got, want value, skew int64) bool {
	n := len(want.items)
	if n == 0 || len(got.items) != n || got.raw[0] != want.raw[0] {
		return got.raw == want.raw
	}
	label := ""
	for i, item := range want.items {
		// A pending entry ends with a time and the number of deliveries.
		isTime := label == "idle" || label == "seen-time" || n <= 4 && i == n-2
		tolerated := strings.HasPrefix(label, "radix-tree") || isTime && near(got.items[i], item, skew)
		if !tolerated && !sameStreamState(got.items[i], item, skew) {
			return false
		}
		label = item.text
	}
	return true
}
