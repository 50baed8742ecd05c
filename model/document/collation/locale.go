package collation

import (
	"cmp"
	"strings"
	"sync"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"
)

// script is the first letter of a script, and that of the next one in Unicode's order.
type script [2]string

var (
	latin    = script{"a", "α"}
	greek    = script{"α", "ⲁ"}
	cyrillic = script{"а", "ⰰ"}
	georgian = script{"ა", "ա"}
	hebrew   = script{"א", "\U00010900"}
)

// accentedCyrillic are letters of their own to x/text, and letters with an accent to MongoDB.
const accentedCyrillic = "ѓїќўѷӑӓӗӛӝӟӥӧӫӭӱӳӵӹ"

// rules say how a language differs from Unicode's order.
type rules struct {
	// tailored is set if it takes its own table of x/text.
	tailored bool
	// tag names that table, if the name of the locale does not.
	tag string
	// first has the scripts that come before all others. The tables of x/text lack that.
	first []script
	// letters has its exceptions from accentedCyrillic, and accented its additions.
	letters, accented string
	// clashing has characters whose weights its table also gives to other letters.
	clashing string
	// These are the defaults of options.
	normalization, backwards, upperFirst bool
}

// locales has the languages that agree with MongoDB on their alphabets, by MongoDB's names.
var locales = listLocales(map[string]rules{
	"ca de de_AT en en_US fr ga id it lb ms nl pt sw zu": {},
	"af cs eo es fi fil fo hu lt pl ro sk sl sq sv":      {tailored: true},

	"be":                     {tailored: true, first: []script{cyrillic}, letters: "ў"},
	"bg ru":                  {first: []script{cyrillic}},
	"bs hr sr_Latn":          {tailored: true, tag: "hr", first: []script{latin, cyrillic}},
	"da":                     {tailored: true, accented: "ę", upperFirst: true},
	"de@collation=phonebook": {tailored: true, tag: "de-u-co-phonebk"},
	"el":                     {first: []script{greek}, normalization: true},
	"fr_CA":                  {backwards: true},
	"he":                     {tailored: true, first: []script{hebrew}, normalization: true},
	"is":                     {tailored: true, clashing: "ᵼᴕᵿ"},
	"ka":                     {first: []script{georgian}},
	"kk":                     {tailored: true, first: []script{cyrillic}},
	"mk":                     {first: []script{cyrillic}, letters: "ѓќ", accented: "й"},
	"nb nn":                  {tailored: true, tag: "nn"},
	"sr":                     {first: []script{cyrillic}, accented: "й"},
	"tr":                     {tailored: true, clashing: "ʽ"},
	"uk":                     {tailored: true, first: []script{cyrillic}, letters: "ї"},
})

// locale is a language with its table, which is prepared at its first use.
type locale struct {
	rules
	table func() *table
}

func listLocales(groups map[string]rules) map[string]*locale {
	all := map[string]*locale{}
	for names, r := range groups {
		for name := range strings.FieldsSeq(names) {
			all[name] = &locale{r, sync.OnceValue(func() *table { return newTable(name, r) })}
		}
	}
	return all
}

// table gives the weights of a language.
type table struct {
	// plain and shifted hold a *weigher for each value of the option alternate.
	plain, shifted sync.Pool
	// These are primary weights: of the last symbol before the digits, and of the first letter.
	beforeDigits, firstLetter uint32
	first                     []span
	// apart has the lowercase letters and accents that must not be weighed as one.
	apart map[[2]rune]bool
	// ascii has the primary weights of those characters. It is zero in a tailored table.
	ascii [128]uint32
}

// span is the primary weights in [from, to).
type span struct{ from, to uint32 }

func newTable(name string, r rules) *table {
	tag := language.Und
	if r.tailored {
		tag = language.Make(cmp.Or(r.tag, name))
	}
	t := &table{apart: map[[2]rune]bool{}}
	for _, letter := range accentedCyrillic + r.accented {
		t.apart[[2]rune([]rune(norm.NFD.String(string(letter))))] = !strings.ContainsRune(r.letters, letter)
	}
	t.plain.New = func() any { return &weigher{table: t, collator: collate.New(tag)} }
	t.shifted.New = func() any {
		return &weigher{table: t, collator: collate.New(tag, collate.OptionsFromTag(language.Make("und-u-ka-shifted-ks-level4")))}
	}
	w := t.plain.Get().(*weigher)
	defer t.plain.Put(w)
	primary := func(text string) uint32 {
		weight, _ := cutPrimary(w.collator.KeyFromString(&w.buffer, text))
		return weight
	}
	t.beforeDigits = primary("﷼")
	t.firstLetter = primary(latin[0])
	for _, s := range r.first {
		t.first = append(t.first, span{primary(s[0]), primary(s[1])})
	}
	if !r.tailored {
		for c := range t.ascii {
			t.ascii[c] = primary(string(rune(c)))
		}
	}
	return t
}

// reorder moves the language's first scripts before all other letters.
func (t *table) reorder(primary uint32) uint32 {
	if primary < t.firstLetter {
		return primary
	}
	next, moved := t.firstLetter, primary
	for _, s := range t.first {
		switch {
		case primary < s.from:
			moved += s.to - s.from
		case primary < s.to:
			return next + primary - s.from
		}
		next += s.to - s.from
	}
	return moved
}
