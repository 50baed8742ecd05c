package why

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/varve-db/varve/internal/readable"
)

const (
	codeBytesMax = 160
	listedMax    = 5
	nearestMax   = 3
	// comparedBytesMax bounds the names whose distance is computed.
	comparedBytesMax = 200
	// distanceMax is the most mistakes in a name. One that contains the other ranks behind these.
	distanceMax = 3
)

// code puts a text between backticks, and shortens a long one.
func code(text string) string {
	if len(text) > codeBytesMax {
		text = strings.ToValidUTF8(text[:codeBytesMax], "") + "…"
	}
	return "`" + strings.ReplaceAll(text, "`", `\x60`) + "`"
}

func plain(name string) string { return name }

func number(f float64) string {
	if f == math.Trunc(f) && math.Abs(f) < 1e15 {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return strconv.FormatFloat(f, 'g', 6, 64)
}

func enumerate(texts []string) string {
	last := len(texts) - 1
	if last < 1 {
		return strings.Join(texts, "")
	}
	return strings.Join(texts[:last], ", ") + " and " + texts[last]
}

// some lists the first names.
func some(names []string, show func(string) string) string {
	var texts []string
	for _, name := range names[:min(len(names), listedMax)] {
		texts = append(texts, code(show(name)))
	}
	if len(names) > listedMax {
		texts = append(texts, "others")
	}
	return enumerate(texts)
}

// thereAre returns a sentence that lists the first names, if there are any.
func thereAre(names []string, show func(string) string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return " There is " + some(names, show) + "."
	}
	return " There are " + some(names, show) + "."
}

// nearest returns the candidates that are most like a name, or nil if none is like it.
func nearest(name string, candidates []string) (best []string) {
	if name == "" || len(name) > comparedBytesMax {
		return nil
	}
	wanted := strings.ToLower(name)
	allowed := min((len(wanted)+2)/5, distanceMax)
	least := distanceMax + 1
	for _, candidate := range candidates {
		other := strings.ToLower(candidate)
		d := math.MaxInt
		if max(len(other)-len(wanted), len(wanted)-len(other)) <= allowed {
			d = readable.Distance(wanted, other)
		}
		if d > allowed {
			d = math.MaxInt
			if len(wanted) >= 3 && strings.Contains(other, wanted) || len(other) >= 4 && strings.Contains(wanted, other) {
				d = distanceMax + 1
			}
		}
		if d < least {
			least = d
			best = nil
		}
		if d == least && candidate != name {
			best = append(best, candidate)
		}
	}
	gap := func(s string) int { return max(len(s)-len(name), len(name)-len(s)) }
	slices.SortStableFunc(best, func(a, b string) int { return cmp.Compare(gap(a), gap(b)) })
	return best[:min(len(best), nearestMax)]
}
