package collation

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/collate"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// Weights in the tables of x/text.
const (
	commonSecondary  = 0x20
	commonTertiary   = 2
	upperTertiary    = 8
	commonQuaternary = 0xFF
	// These secondaries tell the digits of one script from those of another. MongoDB does not.
	digitScriptFirst, digitScriptLast = 0x13F, 0x177
	// unknownPrimary, plus its code point, is the weight of a character that the tables lack.
	unknownPrimary = 0x50000
)

// digitsMax is the length from which MongoDB reads digits as a further number.
const digitsMax = 254

var (
	// known has the characters of the tables. No others reach x/text, whose treatment of them
	// changes with the Unicode version of Go.
	known = rangetable.Assigned(collate.UnicodeVersion)
	// knownToMongoDB has the characters of its tables.
	knownToMongoDB = rangetable.Assigned("8.0.0")
)

// weigher collects the weights of one text, by level. x/text weighs all but numbers and the
// characters on which it differs from MongoDB.
type weigher struct {
	collator *collate.Collator
	buffer   collate.Buffer
	table    *table
	text     []byte

	primaries    []byte // as the key has them
	secondaries  []uint16
	tertiaries   []byte
	quaternaries []byte
}

func (w *weigher) weigh(c *Collation, text string) {
	w.primaries = w.primaries[:0]
	w.secondaries = w.secondaries[:0]
	w.tertiaries = w.tertiaries[:0]
	w.quaternaries = w.quaternaries[:0]
	if c.isPlain(text) {
		w.addPlain(text)
		return
	}
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case c.numeric && digit(r) >= 0:
			size = w.addNumber(text)
		case !c.language.weighs(r):
			w.addUnknown(r)
		default:
			size = strings.IndexFunc(text, func(r rune) bool { return !c.language.weighs(r) || c.numeric && digit(r) >= 0 })
			if size < 0 {
				size = len(text)
			}
			w.addText(text[:size])
		}
		text = text[size:]
	}
}

// isPlain reports whether table.ascii has the weight of each character.
func (c *Collation) isPlain(text string) bool {
	for _, r := range text {
		if r >= utf8.RuneSelf || c.table.ascii[r] == 0 || c.numeric && digit(r) >= 0 {
			return false
		}
	}
	return !c.shifted()
}

// addPlain gives the weights of addText, without the allocations of x/text.
func (w *weigher) addPlain(text string) {
	for _, r := range text {
		w.primaries = appendPrimary(w.primaries, w.table.reorder(w.table.ascii[r]))
		w.addCommon()
		if r >= 'A' && r <= 'Z' {
			w.tertiaries[len(w.tertiaries)-1] = upperTertiary
		}
	}
}

// weighs reports whether the language's table has sound weights for a character.
func (l *locale) weighs(r rune) bool {
	return r < utf8.RuneSelf || isKnown(r) && !strings.ContainsRune(l.clashing, r)
}

// isKnown leaves out three characters whose weights Unicode has changed since.
func isKnown(r rune) bool {
	return r < 0x378 || r != utf8.RuneError && r != 0x180E && r != 0x108D && unicode.Is(known, r)
}

// addText weighs known characters.
func (w *weigher) addText(text string) {
	w.text = norm.NFD.AppendString(w.text[:0], text)
	start := 0
	for at, b := range w.text {
		if b != 0xCC { // with which the accents of table.apart begin
			continue
		}
		letter, _ := utf8.DecodeLastRune(w.text[:at])
		accent, _ := utf8.DecodeRune(w.text[at:])
		if w.table.apart[[2]rune{unicode.ToLower(letter), accent}] {
			w.add(w.text[start:at])
			start = at
		}
	}
	w.add(w.text[start:])
}

// add takes the key of x/text apart:
//
//	primaries of 2 or 3 bytes | 00 00 | secondaries u16 | 00 00 | tertiaries u8 [ | 00 | quaternaries ]
func (w *weigher) add(text []byte) {
	w.buffer.Reset()
	primary, key := cutPrimary(w.collator.Key(&w.buffer, text))
	for ; primary != 0; primary, key = cutPrimary(key) {
		w.primaries = appendPrimary(w.primaries, w.table.reorder(primary))
	}
	count := 0
	for binary.BigEndian.Uint16(key[2*count:]) != 0 {
		count++
	}
	tertiaries, quaternaries, _ := bytes.Cut(key[2*count+2:], []byte{0})
	for i := range count {
		secondary := binary.BigEndian.Uint16(key[2*i:])
		if secondary < digitScriptFirst || secondary > digitScriptLast {
			w.secondaries = append(w.secondaries, secondary)
		} else if i < len(tertiaries) {
			tertiaries[i] = 0
		}
	}
	for _, tertiary := range tertiaries {
		if tertiary != 0 {
			w.tertiaries = append(w.tertiaries, tertiary)
		}
	}
	w.quaternaries = append(w.quaternaries, quaternaries...)
}

func cutPrimary(key []byte) (primary uint32, rest []byte) {
	if key[0] < 0x80 {
		return uint32(binary.BigEndian.Uint16(key)), key[2:]
	}
	return uint32(key[0]&0x7F)<<16 | uint32(binary.BigEndian.Uint16(key[1:])), key[3:]
}

// addNumber weighs the digits that text begins with, and returns their size. Leading zeros count
// for nothing, and a longer number is the greater one.
func (w *weigher) addNumber(text string) (size int) {
	w.primaries = append(appendPrimary(w.primaries, w.table.beforeDigits), behind, 0)
	start := len(w.primaries)
	for len(w.primaries)-start < digitsMax {
		r, n := utf8.DecodeRuneInString(text[size:])
		d := digit(r)
		if d < 0 {
			break
		}
		if d > 0 || len(w.primaries) > start {
			w.primaries = append(w.primaries, '0'+byte(d))
		}
		size += n
	}
	w.primaries[start-1] = byte(len(w.primaries) - start + 1)
	w.addCommon()
	return size
}

// digit returns the value of a decimal digit of any script, or -1.
func digit(r rune) int {
	switch {
	case r >= '0' && r <= '9':
		return int(r - '0')
	case r < 0x660 || !unicode.IsDigit(r) || !isKnown(r):
		return -1
	}
	zero := r
	for unicode.IsDigit(zero-1) && isKnown(zero-1) {
		zero--
	}
	return int(r-zero) % 10
}

// addUnknown weighs a character that the tables lack. It equals no other.
func (w *weigher) addUnknown(r rune) {
	switch {
	case r == 0x61C || r == 0x180E || r >= 0x2066 && r <= 0x2069: // invisible marks of layout
		return
	case (r >= 0x20A0 && r <= 0x2BFF || r >= 0x1F300 && r <= 0x1F9FF) && unicode.Is(knownToMongoDB, r):
		// Such a symbol sorts behind its neighbour in Unicode, and so before digits and letters.
		neighbour := r
		if r >= 0x1F900 {
			neighbour = 0x1F5FF
		}
		for !isKnown(neighbour) {
			neighbour--
		}
		w.buffer.Reset()
		w.text = utf8.AppendRune(w.text[:0], neighbour)
		primary, _ := cutPrimary(w.collator.Key(&w.buffer, w.text))
		w.primaries = utf8.AppendRune(append(appendPrimary(w.primaries, primary), behind), r)
	case r == utf8.RuneError:
		w.primaries = appendPrimary(w.primaries, unknownPrimary+unicode.MaxRune+1)
	default:
		w.primaries = appendPrimary(w.primaries, unknownPrimary+uint32(r))
	}
	w.addCommon()
}

func (w *weigher) addCommon() {
	w.secondaries = append(w.secondaries, commonSecondary)
	w.tertiaries = append(w.tertiaries, commonTertiary)
	w.quaternaries = append(w.quaternaries, commonQuaternary)
}
