package collation

import (
	"slices"
	"strings"
	"sync"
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

type level int

const (
	letters level = iota
	accents
	cases
	variants
	punctuation
	codePoints
)

const punctuationEnd = "\x00\x00"

// pooledBytesMax is the longest text whose buffers are kept.
const pooledBytesMax = 16 << 10

// AppendKey appends bytes that are equal for equal texts. They sort as the texts do, unless two
// keys agree in their first KeyBytesMax.
func (c *Collation) AppendKey(dst []byte, text string) []byte {
	if c == nil {
		return append(dst, text...)
	}
	if len(text) <= ShortBytesMax {
		if key := c.appendShortKey(dst, text); len(key)-len(dst) <= KeyBytesMax {
			return key
		}
	}
	return c.appendLongKey(dst, text)
}

// appendShortKey weighs a text at once, and appends its whole key.
func (c *Collation) appendShortKey(dst []byte, text string) []byte {
	w := c.weighers().Get().(*weigher)
	w.weigh(c, text)
	dst = append(dst, w.primaries...)
	for l := accents; l <= codePoints; l++ {
		if !c.has(l) {
			continue
		}
		dst = c.appendLevel(append(dst, nextLevel), l, w, text)
		if l == punctuation {
			dst = append(dst, punctuationEnd...)
		}
	}
	if len(text) <= pooledBytesMax {
		c.weighers().Put(w)
	}
	return dst
}

func (c *Collation) weighers() *sync.Pool {
	if c.shifted() {
		return &c.table.shifted
	}
	return &c.table.plain
}

func (c *Collation) has(l level) bool {
	switch l {
	case accents:
		return c.strength >= 2
	case cases:
		return c.caseLevel
	case variants:
		return c.strength >= 3
	case punctuation:
		return c.strength >= 4 && c.shifted()
	case codePoints:
		return c.strength == 5
	default:
		return true
	}
}

// appendLevel appends one level of the text that w has weighed.
func (c *Collation) appendLevel(dst []byte, l level, w *weigher, text string) []byte {
	switch l {
	case accents:
		return c.appendAccents(dst, w.secondaries)
	case cases:
		return c.appendCases(dst, w)
	case variants:
		return c.appendVariants(dst, w.tertiaries)
	case punctuation:
		return append(dst, w.quaternaries...)
	case codePoints:
		w.text = appendDecomposed(w.text[:0], text)
		return append(dst, w.text...)
	default:
		return append(dst, w.primaries...)
	}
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
