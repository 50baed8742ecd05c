package collation

import (
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/collate"
	"golang.org/x/text/unicode/norm"
)

// Tables names all that decides the bytes of keys. It is stored with them. Its first number counts
// the changes of this package.
const Tables = "1/cldr-" + collate.CLDRVersion + "/unicode-" + collate.UnicodeVersion

// A key has the levels that its options ask for, with nextLevel between them:
//
//	letters      2 bytes each, the first from 02; 3 bytes from 82
//	accents      1 byte each; 2 bytes from E0                        strength 2
//	case         02 or 04 for each                                   caseLevel
//	variants     1 byte each                                         strength 3
//	punctuation  as x/text writes it                                 strength 4, if shifted
//	the text     decomposed                                          strength 5
const (
	nextLevel = 1
	// behind follows a letter's weight, and begins a weight between that and the next one.
	behind = 0xFF
)

// weighedBytesMax bounds the memory of a key, which can be 24 times its text. The rest of a longer
// text counts by its bytes. No index entry holds so many letters.
const weighedBytesMax = 1 << 20

// pooledBytesMax is the longest text whose buffers are kept.
const pooledBytesMax = 16 << 10

// AppendKey appends bytes that sort as the text does.
func (c *Collation) AppendKey(dst []byte, text string) []byte {
	if c == nil {
		return append(dst, text...)
	}
	if len(text) > weighedBytesMax {
		return append(append(c.AppendKey(dst, text[:weighedBytesMax]), 0), text[weighedBytesMax:]...)
	}
	pool := &c.table.plain
	if c.shifted() {
		pool = &c.table.shifted
	}
	w := pool.Get().(*weigher)
	w.weigh(c, text)
	dst = append(dst, w.primaries...)
	if c.strength >= 2 {
		dst = c.appendAccents(append(dst, nextLevel), w.secondaries)
	}
	if c.caseLevel {
		dst = c.appendCases(append(dst, nextLevel), w)
	}
	if c.strength >= 3 {
		dst = c.appendVariants(append(dst, nextLevel), w.tertiaries)
	}
	if c.strength >= 4 && c.shifted() {
		dst = append(append(append(dst, nextLevel), w.quaternaries...), 0, 0)
	}
	if c.strength == 5 {
		w.text = appendDecomposed(w.text[:0], text)
		dst = append(append(dst, nextLevel), w.text...)
	}
	if len(text) <= pooledBytesMax {
		pool.Put(w)
	}
	return dst
}

func appendPrimary(dst []byte, primary uint32) []byte {
	if primary < 0x8000 {
		return append(dst, byte(primary>>8)+2, byte(primary))
	}
	return append(dst, byte(primary>>16)+0x82, byte(primary>>8), byte(primary))
}

func (c *Collation) appendAccents(dst []byte, secondaries []uint16) []byte {
	if c.backwards {
		slices.Reverse(secondaries)
	}
	for _, secondary := range secondaries {
		if secondary >= 0xE0 {
			dst = append(dst, 0xE0+byte(secondary>>8))
		}
		dst = append(dst, byte(secondary))
	}
	return dst
}

// appendCases needs an untailored table. There, each weight has a secondary, and only those of
// letters have the common one.
func (c *Collation) appendCases(dst []byte, w *weigher) []byte {
	for i, tertiary := range w.tertiaries {
		if c.strength > 1 || w.secondaries[i] == commonSecondary {
			dst = append(dst, 2+c.caseRank(tertiary))
		}
	}
	return dst
}

func (c *Collation) appendVariants(dst, tertiaries []byte) []byte {
	byCase := c.caseFirst != "off" && !c.caseLevel
	for _, tertiary := range tertiaries {
		if byCase {
			tertiary += c.caseRank(tertiary) << 6
		}
		dst = append(dst, tertiary+1)
	}
	return dst
}

// caseRank returns 0 for the case that comes first, 2 for the other, and 1 for a mix.
func (c *Collation) caseRank(tertiary byte) byte {
	upper := tertiary >= 0x08 && tertiary <= 0x0C || tertiary == 0x0E || tertiary == 0x11 || tertiary == 0x12 || tertiary == 0x1D
	if c.language.upperFirst { // the Danish table counts å Å aa Aa AA from 2
		if tertiary == 5 {
			return 1
		}
		upper = upper || tertiary == 3 || tertiary == 6
	}
	if upper == (c.caseFirst == "upper") {
		return 0
	}
	return 2
}

// appendDecomposed leaves unknown characters as they are.
func appendDecomposed(dst []byte, text string) []byte {
	for {
		at := strings.IndexFunc(text, func(r rune) bool { return !isKnown(r) })
		if at < 0 {
			return append(dst, norm.NFD.String(text)...)
		}
		r, size := utf8.DecodeRuneInString(text[at:])
		dst = utf8.AppendRune(append(dst, norm.NFD.String(text[:at])...), r)
		text = text[at+size:]
	}
}
