package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/internal/readable"
)

// Suggest names the candidate that is nearest to a name that nobody knows, as in
// " (did you mean storage.path?)"; "" if none is near. A third of the name may be
// mistyped, up to three letters. Otherwise it takes the first candidate that begins with
// the name, or has it after a dot, as http.listen has listen.
func Suggest(name string, candidates []string) string {
	bare := strings.TrimLeft(name, "-")
	best, bestDistance := -1, min(3, (len(bare)+1)/3)+1
	for i, c := range candidates {
		if d := readable.Distance(name, c); d < bestDistance {
			best, bestDistance = i, d
		}
	}
	for _, fits := range []func(string) bool{
		func(c string) bool { return strings.HasPrefix(c, name) },
		func(c string) bool { return strings.HasSuffix(c, "."+bare) },
		func(c string) bool { return strings.Contains(c, "."+bare) },
	} {
		if best < 0 && len(bare) >= 3 {
			best = slices.IndexFunc(candidates, fits)
		}
	}
	if best < 0 {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s?)", candidates[best])
}
