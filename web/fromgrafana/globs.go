package fromgrafana

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

const globsMax = 100

// These characters stand for ^ and $ while a regex is expanded.
const (
	beginMark = "\x02"
	endMark   = "\x03"
)

var manyStars = regexp.MustCompile(`\*{2,}`)

// globs returns patterns with * and ? for the names that a matcher chooses, or nil if there are none.
// The browser gets no regex for a series, since it could not stop one that backtracks without end.
func (m fieldMatcher) globs() []string {
	switch {
	case len(m.option) > legendRunesMax:
		return nil
	case m.id == "byName":
		return []string{m.option}
	case m.id != "byRegexp" || largeRepeat.MatchString(m.option):
		return nil
	}
	parsed, err := syntax.Parse(regexSource(m.option), syntax.Perl)
	if err != nil {
		return nil
	}
	all := expandRegex(parsed.Simplify())
	anchors := strings.NewReplacer("*"+beginMark, "", endMark+"*", "", beginMark, "", endMark, "")
	for i, glob := range all {
		all[i] = anchors.Replace(manyStars.ReplaceAllString("*"+glob+"*", "*"))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func expandRegex(re *syntax.Regexp) (all []string) {
	switch re.Op {
	case syntax.OpEmptyMatch:
		return []string{""}
	case syntax.OpBeginText:
		return []string{beginMark}
	case syntax.OpEndText:
		return []string{endMark}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return []string{"?"}
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return []string{string(re.Rune)}
		}
		// Names are in lower case, in upper case, or capitalized.
		upper := strings.ToUpper(string(re.Rune))
		return slices.Compact([]string{strings.ToLower(upper), upper, string(re.Rune[0]) + strings.ToLower(string(re.Rune[1:]))})
	case syntax.OpCharClass:
		for bounds := range slices.Chunk(re.Rune, 2) {
			for r := bounds[0]; r <= bounds[1] && len(all) <= globsMax; r++ {
				all = append(all, string(r))
			}
		}
	case syntax.OpStar:
		if slices.Equal(expandRegex(re.Sub[0]), []string{"?"}) {
			return []string{"*"}
		}
	case syntax.OpPlus:
		if slices.Equal(expandRegex(re.Sub[0]), []string{"?"}) {
			return []string{"?*"}
		}
	case syntax.OpCapture, syntax.OpConcat:
		return expandSequence(re.Sub)
	case syntax.OpQuest, syntax.OpAlternate:
		for _, sub := range re.Sub {
			choices := expandRegex(sub)
			if choices == nil {
				return nil
			}
			all = append(all, choices...)
		}
		if re.Op == syntax.OpQuest {
			all = append(all, "")
		}
	}
	if len(all) > globsMax {
		return nil
	}
	return all
}

func expandSequence(parts []*syntax.Regexp) []string {
	all := []string{""}
	for _, part := range parts {
		endings := expandRegex(part)
		if len(all)*len(endings) > globsMax {
			return nil
		}
		var longer []string
		for _, start := range all {
			for _, ending := range endings {
				longer = append(longer, start+ending)
			}
		}
		all = longer
	}
	return all
}
