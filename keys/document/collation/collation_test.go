package collation

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/zeebo/xxh3"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/value"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func document(t testing.TB, text string) (doc bson.Raw) {
	must(t, bson.UnmarshalExtJSON([]byte(strings.ReplaceAll(text, "'", `"`)), false, &doc))
	return doc
}

func parse(t testing.TB, spec string) *Collation {
	c, err := Parse(document(t, spec))
	must(t, err)
	return c
}

const allOptions = "{'locale':'en','strength':5,'caseLevel':true,'numericOrdering':true,'alternate':'shifted','backwards':true}"

// If this fails, stored indexes do not fit this program. Undo the change, or else change Tables.
//
//test:unraced
func TestKeysArePinned(t *testing.T) {
	if got, want := fmt.Sprintf("%s %x", Tables, digestKeys(t, false)), "2/icu-57.1 3e817175bd3ee98e"; got != want {
		t.Errorf("all characters: got %s, want %s", got, want)
	}
}

//test:unraced
func TestOldKeysAreThoseOfTheirRelease(t *testing.T) {
	for spec, want := range map[string]string{
		"{'locale':'en','strength':2}":        "17ef184c030d16e616ed01202032202020",
		"{'locale':'en','caseFirst':'upper'}": "17ef184c030d16e616ed0120203220202001098383838383",
		allOptions:                            "17ef184c1617ff023701203220200104020202010903030301ffffff010dff0000014165cc812d3037",
	} {
		if got := fmt.Sprintf("%x", parse(t, spec).WithOldTables(true).AppendKey(nil, "Aé-07")); got != want {
			t.Errorf("%s: got %s, want %s", spec, got, want)
		}
	}
	if got, want := fmt.Sprintf("%s %x", OldTables, digestKeys(t, true)), "1/cldr-23/unicode-6.2.0 fd301cd228d59732"; got != want {
		t.Errorf("all characters: got %s, want %s", got, want)
	}
}

func digestKeys(t *testing.T, old bool) uint64 {
	var digest xxh3.Hasher
	var key []byte
	add := func(c *Collation, from, to rune) {
		c = c.WithOldTables(old)
		for r := from; r < to; r += 4 {
			key = c.AppendKey(key[:0], string([]rune{r, r + 1, r + 2, r + 3}))
			_, _ = digest.Write(key)
		}
	}
	add(parse(t, allOptions), 0, 0x34000)
	add(parse(t, allOptions), 0xE0000, 0xE0200)
	for _, name := range slices.Sorted(maps.Keys(locales)) {
		add(parse(t, "{'locale':'"+name+"'}"), 0, 0x600)
	}
	return digest.Sum64()
}

func TestBadAndUnsupportedCollationsAreRefused(t *testing.T) {
	for spec, code := range map[string]int32{
		"{'strength':1}":                                              missingField,
		"{'locale':1}":                                                value.TypeMismatch,
		"{'locale':'en-US'}":                                          value.BadValue,
		"{'locale':'zh'}":                                             value.BadValue,
		"{'locale':'simple','x':1}":                                   unknownField,
		"{'locale':'en','strength':6}":                                value.BadValue,
		"{'locale':'en','strength':'2'}":                              value.TypeMismatch,
		"{'locale':'en','caseLevel':1}":                               value.TypeMismatch,
		"{'locale':'en','alternate':'x'}":                             value.BadValue,
		"{'locale':'en','version':'1'}":                               incompatibleVersion,
		"{'locale':'sv','caseLevel':true}":                            value.NotImplemented,
		"{'locale':'en','alternate':'shifted','maxVariable':'space'}": value.NotImplemented,
	} {
		if _, err := Parse(document(t, spec)); value.AsError(err) == nil || value.AsError(err).Code != code {
			t.Errorf("%s: got %v, want code %d", spec, err, code)
		}
	}
}

func TestNestedTextsAreCollatedAndNamesAreNot(t *testing.T) {
	c := parse(t, "{'locale':'en','strength':2}")
	long := strings.Repeat("-", ShortBytesMax)
	var all sync.WaitGroup
	for pair, want := range map[[2]string]int{
		{"{'a':['x',{'b':'Y'},1]}", "{'a':['X',{'b':'y'},1.0]}"}: 0,
		{"{'a':['a']}", "{'a':['B']}"}:                           -1,
		{"{'a':['a',1]}", "{'a':['A']}"}:                         1,
		{"{'a':'x'}", "{'A':'x'}"}:                               1,
		{"{'a':{'$code':'x'}}", "{'a':{'$code':'X'}}"}:           1,
		{"{'a':'" + long + "a'}", "{'a':'" + long + "B'}"}:       -1,
	} {
		if testing.Short() && len(pair[0]) > len(long) {
			continue
		}
		a, b := value.Document(document(t, pair[0])), value.Document(document(t, pair[1]))
		all.Go(func() {
			same := bytes.Equal(c.AppendCanonical(nil, a), c.AppendCanonical(nil, b))
			if got := c.Compare(a, b); got != want || c.Compare(b, a) != -want || same != (want == 0) {
				t.Errorf("%.50s: got %d, want %d; the canonical forms are equal: %t", pair, got, want, same)
			}
		})
	}
	all.Wait()
}

func FuzzCompareAgreesWithKeys(f *testing.F) {
	for i := range uint8(16) {
		f.Add("a10 b\xff", "A9-ї\u0323🙂", i, 17*i)
		f.Add("l·\x00_", "L1\u0f71\u0f72ﷺ", 3*i, 5*i)
	}
	names := slices.Sorted(maps.Keys(locales))
	f.Fuzz(func(t *testing.T, a, b string, locale, flags uint8) {
		c, err := Parse(document(t, fmt.Sprintf("{'locale':%q,'strength':%d,'numericOrdering':%t,'caseLevel':%t,'alternate':%q}",
			names[int(locale)%len(names)], flags>>3%5+1, flags&1 != 0, flags&2 != 0, []string{"non-ignorable", "shifted"}[flags>>2&1])))
		if err != nil {
			return
		}
		c = c.WithOldTables(flags >= 0xC0)
		if got, want := c.Compare(value.String(a), value.String(b)), bytes.Compare(c.AppendKey(nil, a), c.AppendKey(nil, b)); got != want {
			t.Errorf("%s: Compare gives %d, the keys %d", c.Spec(), got, want)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(document(f, allOptions)))
	f.Fuzz(func(t *testing.T, spec []byte) {
		c, _ := Parse(spec)
		if again, err := Parse(c.Spec()); err != nil || !again.Same(c) {
			t.Errorf("%s is read as %s: %v", c.Spec(), again.Spec(), err)
		}
	})
}

func BenchmarkKeyOfAMailAddress(b *testing.B) {
	c := parse(b, "{'locale':'en','strength':2}")
	var key []byte
	b.ReportAllocs()
	for b.Loop() {
		key = c.AppendKey(key[:0], "Ada.Lovelace@example.org")
	}
}
