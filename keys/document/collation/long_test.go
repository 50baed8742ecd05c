package collation

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/document/value"
)

//test:unraced
func TestPiecesGiveTheWholeKey(t *testing.T) {
	words := strings.Split("a|A|aa|c|h|H|s|z|d|ž|l|·|L|j|n|g|y|o|e|-| |\x01|\u0301|\u0323|\u0308|\u0306|0|7|٣|ß|ї|и|เ|ก|ํ|า|한|ᅡ|中|ﷺ|"+
		"🙂|\u2066|\u200d|\u0fb2|\u0f71|\u0f80|ᵼ|ʽ|ொ|ா|ｶ|ﾞ|\xff|"+strings.Repeat("\u0301", 31), "|")
	names := slices.Sorted(maps.Keys(locales))
	random := rand.New(rand.NewPCG(1, 2))
	either := func() bool { return random.IntN(2) == 0 }
	for i := range 1500 {
		name := names[i%len(names)]
		c := parse(t, fmt.Sprintf("{'locale':%q,'strength':%d,'numericOrdering':%t,'backwards':%t,'caseLevel':%t,'alternate':%q}", name,
			3+random.IntN(3), either(), either(), either() && !locales[name].tailored, []string{"non-ignorable", "shifted"}[random.IntN(2)]))
		c = c.WithOldTables(either())
		var text, got []byte
		first := random.IntN(len(words))
		for range 20 {
			text = append(text, words[(first+random.IntN(1+random.IntN(len(words))))%len(words)]...)
		}
		for part := range c.keyParts(string(text), 1+random.IntN(4)) {
			got = append(got, part...)
		}
		if want := c.AppendKey(nil, string(text)); !bytes.Equal(got, want) {
			t.Fatalf("%s, %+q:\ngot  %x\nwant %x", c.Spec(), text, got, want)
		}
	}
}

//test:unraced
func TestPiecesCutNoContraction(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, name := range slices.Sorted(maps.Keys(locales)) {
		groups := sequences(name)
		for range 30 {
			c := parse(t, randomSpec(t, random, name))
			text := strings.Join(similarTexts(random, groups, 5), "")
			if got, want := cutKey(c.keyParts(text, 1+random.IntN(4))), c.AppendKey(nil, text); !bytes.Equal(got, want) {
				t.Fatalf("%s, %+q:\ngot  %x\nwant %x", c.Spec(), text, got, want)
			}
		}
	}
}

// Quadratic work would last for minutes.
func TestEachMarkOfALongRunFindsItsPartner(t *testing.T) {
	const n = 100_000
	c := parse(t, "{'locale':'en'}")
	if !c.Equal(value.String(strings.Repeat("\u0f71", n)+strings.Repeat("\u0f72", n)), value.String(strings.Repeat("\u0f73", n))) {
		t.Error("the vowels differ from their parts")
	}
}

//test:unraced
func TestAStoredKeyStaysThatOfItsRelease(t *testing.T) {
	c := parse(t, "{'locale':'en','strength':1,'numericOrdering':true}").WithOldTables(true)
	got := c.AsStored().AppendKey(nil, strings.Repeat("0", ShortBytesMax)+"7a")
	if want := append(c.AppendKey(nil, "0"), "\x007a"...); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// The orders are those of MongoDB.
//
//test:unraced
func TestLongTextsCompareWhole(t *testing.T) {
	long := strings.Repeat("x", ShortBytesMax-1)
	for _, c := range []struct {
		options, a, b string
		want          int
	}{
		{"'en','strength':1", "*éa", "*EA", 0},
		{"'en'", "A*a", "a*b", -1},
		{"'en','strength':1,'numericOrdering':true", "*10", "*9", 1},
		{"'fr_CA','strength':2", "é*e", "e*é", -1},
	} {
		by := parse(t, "{'locale':"+c.options+"}")
		a, b := strings.Replace(c.a, "*", long, 1), strings.Replace(c.b, "*", long, 1)
		got, byKeys := by.Compare(value.String(a), value.String(b)), bytes.Compare(by.AppendKey(nil, a), by.AppendKey(nil, b))
		if got != c.want || byKeys != c.want {
			t.Errorf("%v: got %d, and %d by keys", c, got, byKeys)
		}
	}
}
