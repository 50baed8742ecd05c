package gap

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Header names the gaps of an answer. It is a trailer too if the answer is sent in chunks.
const Header = "X-Varve-Gaps"

// Await is the value of Header in a request. The read then waits for other regions, and names those that lag.
const Await = "await"

// entriesMax keeps the header below the 4 kB that proxies allow for all headers.
const entriesMax = 20

// Format returns the value of Header.
func Format(gaps []Gap) string {
	if len(gaps) > entriesMax {
		gaps = byKind(gaps)
	}
	entries := make([]string, len(gaps))
	for i, g := range gaps {
		if g.ID != "" {
			entries[i] = "id=" + g.ID + ";"
		}
		entries[i] += fmt.Sprintf("cause=%s;state=%s", g.Cause, g.State)
		if g.Min > Earliest {
			entries[i] += fmt.Sprint(";min=", g.Min)
		}
		if g.Max < Open {
			entries[i] += fmt.Sprint(";max=", g.Max)
		}
	}
	return strings.Join(entries, ", ")
}

// byKind returns one gap for each cause and state.
func byKind(gaps []Gap) (kinds []Gap) {
	for _, g := range gaps {
		if i := slices.IndexFunc(kinds, func(k Gap) bool { return k.Cause == g.Cause && k.State == g.State }); i >= 0 {
			kinds[i].Widen(&g)
			kinds[i].ID = ""
		} else {
			kinds = append(kinds, g)
		}
	}
	return kinds
}

// Parse reads what Format has returned. It passes over fields that it cannot read.
func Parse(header string) (gaps []Gap) {
	for entry := range strings.FieldsFuncSeq(header, func(r rune) bool { return r == ',' || r == ' ' }) {
		g := Gap{Min: Earliest, Max: Open}
		for field := range strings.SplitSeq(entry, ";") {
			name, value, _ := strings.Cut(field, "=")
			at, err := strconv.ParseInt(value, 10, 64)
			switch {
			case name == "id":
				g.ID = value
			case name == "cause":
				g.Cause = Cause(value)
			case name == "state":
				g.State = State(value)
			case name == "min" && err == nil:
				g.Min = max(at, Earliest)
			case name == "max" && err == nil:
				g.Max = min(at, Open)
			}
		}
		gaps = append(gaps, g)
	}
	return gaps
}
