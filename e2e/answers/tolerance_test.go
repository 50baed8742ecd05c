//go:build e2e

package answers

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// agreement says why two replies count as the same, or "" if they do not. The two
// servers' clocks differed by at most skew milliseconds.
func agreement(args [][]byte, got, want value, skew int64) string {
	if got.raw == want.raw {
		return "identical"
	}
	name := string(args[0])
	if last := string(args[len(args)-1]); last == "NOVALUES" || last == "NOSCORES" {
		name = "sscan"
	}
	if (name[0] == 'z' || strings.HasPrefix(name, "bz")) && sameScores(got, want) {
		return "spelling of a score"
	}
	reason, same := "", false
	switch name {
	case "keys", "scan", "smembers", "sinter", "sunion", "sdiff", "sscan", "spop", "hkeys", "hvals":
		reason, same = "order", unordered(got, 1) == unordered(want, 1)
	case "geodist", "geosearch", "georadius", "georadius_ro", "georadiusbymember", "georadiusbymember_ro":
		reason, same = "last digit", sameDistances(got, want)
	case "zscan":
		reason, same = "order", len(scannedScores(got)) > 0 && maps.Equal(scannedScores(got), scannedScores(want))
	case "hgetall", "hscan":
		reason, same = "order", unordered(got, 2) == unordered(want, 2)
	case "randomkey", "srandmember", "hrandfield", "zrandmember":
		reason, same = "chance", shape(got) == shape(want)
	case "ttl", "expiretime", "httl", "hexpiretime":
		reason, same = "clock", near(got, want, 1+skew/1000)
	case "pttl", "pexpiretime", "hpttl", "hpexpiretime":
		reason, same = "clock", near(got, want, skew)
	case "xpending", "xinfo":
		reason, same = "clock or tree size", sameStreamState(got, want, skew)
	}
	if same {
		return reason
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

// sameScores lets Redis print a sign before zero, and more digits than a score needs.
func sameScores(got, want value) bool {
	if len(want.items) > 0 {
		return slices.EqualFunc(got.items, want.items, sameScores)
	}
	return got.raw == want.raw || got.raw[0] == want.raw[0] && (want.text == "-0" || len(want.text) > 16) && score(got) == score(want)
}

// score returns NaN for what is no number.
func score(v value) float64 {
	f, err := strconv.ParseFloat(v.text, 64)
	if err != nil {
		return math.NaN()
	}
	return f
}

// scannedScores returns the members of a ZSCAN that has ended, and nil for another reply.
func scannedScores(v value) map[string]float64 {
	if len(v.items) != 2 || v.items[0].text != "0" {
		return nil
	}
	scores := map[string]float64{}
	for pair := range slices.Chunk(v.items[1].items, 2) {
		scores[pair[0].text] += score(pair[1])
	}
	return scores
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
	if len(want.items) > 0 {
		return slices.EqualFunc(got.items, want.items, func(a, b value) bool { return a.raw == b.raw || near(a, b, skew) })
	}
	a, _ := strconv.ParseInt(got.text, 10, 64)
	b, _ := strconv.ParseInt(want.text, 10, 64)
	return got.raw[0] == ':' && want.raw[0] == ':' && min(a, b) >= 0 && max(a-b, b-a) <= skew
}

// redisOnlyFields of XINFO describe features of Redis 8 that neither Valkey nor Varve has.
var redisOnlyFields = strings.Fields("idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added iids-duplicates nacked-count")

// sameStreamState lets times and the size of Redis's radix tree differ.
func sameStreamState(got, want value, skew int64) bool {
	want.items = slices.Clone(want.items)
	for i := len(want.items) - 2; i >= 0; i -= 2 {
		if slices.Contains(redisOnlyFields, want.items[i].text) {
			want.items = slices.Delete(want.items, i, i+2)
		}
	}
	n := len(want.items)
	if n == 0 || len(got.items) != n || got.raw[0] != want.raw[0] {
		return got.raw == want.raw
	}
	label := ""
	for i, item := range want.items {
		// A pending entry ends with a time and the number of deliveries.
		isTime := label == "idle" || label == "inactive" || strings.HasSuffix(label, "-time") || n <= 4 && i == n-2
		tolerated := strings.HasPrefix(label, "radix-tree") || isTime && near(got.items[i], item, skew)
		if !tolerated && !sameStreamState(got.items[i], item, skew) {
			return false
		}
		label = item.text
	}
	return true
}
