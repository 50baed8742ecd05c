package csv

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// nameOf makes a name of what stands above a column. It is in ASCII and needs no quotes, unless that would lose a
// letter: then different headers could become one name.
func nameOf(header string, column int, used map[string]bool) string {
	text := strings.Map(withoutAccent, norm.NFD.String(strings.ReplaceAll(header, "ß", "ss")))
	keepsLetters := strings.ContainsFunc(text, foreignLetter)
	if keepsLetters {
		text = norm.NFC.String(header)
	}
	var s strings.Builder
	for _, r := range text {
		inWord := unicode.IsLetter(r) && !ordinal(r) || unicode.IsDigit(r) || unicode.IsMark(r)
		switch {
		case r == '_' || inWord && (keepsLetters || r < utf8.RuneSelf):
			s.WriteRune(r)
		case !strings.HasSuffix(s.String(), "_"):
			s.WriteByte('_')
		}
	}
	name := strings.Trim(s.String(), "_")
	if name == "" {
		name = "column_" + itoa(column+1)
	}
	if name[0] >= '0' && name[0] <= '9' {
		name = "_" + name
	}
	for n, base := 2, name; used[name]; n++ {
		name = base + "_" + itoa(n)
	}
	used[name] = true
	return name
}

// withoutAccent drops marks such as the dots of an umlaut, for strings.Map.
func withoutAccent(r rune) rune {
	if unicode.Is(unicode.Mn, r) {
		return -1
	}
	return r
}

// foreignLetter reports whether a character is a letter that ASCII lacks. Modifiers such as ʼ are typed as punctuation.
func foreignLetter(r rune) bool {
	return r >= utf8.RuneSelf && unicode.IsLetter(r) && !unicode.Is(unicode.Lm, r) && !ordinal(r)
}

// ordinal reports whether a character is one that Unicode counts as a letter, and people type as a sign, as in ºC.
func ordinal(r rune) bool { return r == 'º' || r == 'ª' }

// baseUnitNames are the words for base units in a metric's name, where they differ from the unit's sign.
var baseUnitNames = map[string]string{"B": "bytes", "s": "seconds", "B/s": "bytes_per_second"}

var bracketedMinutes = regexp.MustCompile(`[(\[]min[)\]]$`)

// nameBaseUnit renames a metric whose name ends with a unit from which its values are converted.
// The cell 512 MiB is stored in bytes, so memory_used_MiB becomes memory_used_bytes.
func (g *Guess) nameBaseUnit(column int, s *survey) {
	c := g.Columns[column]
	words := strings.Split(c.Name, "_")
	// The word min mostly stands for a minimum.
	if words[len(words)-1] == "min" && !(bracketedMinutes.MatchString(s.header) && strings.Contains(s.example, "min")) {
		return
	}
	for n := 1; n <= min(2, len(words)); n++ { // MB/s has become two words.
		stem := words[:len(words)-n]
		from := scales[strings.Join(words[len(stem):], "/")]
		if from.unit == "" || from.unit != *c.unit || from.factor == 1 {
			continue
		}
		unit := cmp.Or(baseUnitNames[from.unit], strings.ReplaceAll(from.unit, "/", "_"))
		base := strings.Join(append(stem, unit), "_")
		c.Name = base
		clashes := func(other Column) bool { return other.Name == c.Name && other.Series() == c.Series() }
		for i := 2; slices.ContainsFunc(g.Columns, clashes); i++ {
			c.Name = base + "_" + itoa(i)
		}
		g.Columns[column] = c
		return
	}
}
