package index

import (
	"bytes"
	"encoding/binary"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
)

// Tester applies a matcher to many values. It answers as the matcher does, but spares a regular
// expression the values that lack what every match must have. It is for one goroutine.
type Tester struct {
	matcher *labels.Matcher
	tested  int
	sieve   *sieve // nil if there is none
}

// sievedMin is after how many values it pays to build a sieve.
const sievedMin = 128

// Tester returns a tester of m.
func (m Matcher) Tester() Tester { return Tester{matcher: m.Matcher} }

// Matches reports whether the matcher accepts value.
func (t *Tester) Matches(value []byte) bool {
	if t.sieve == nil {
		if t.tested++; t.tested == sievedMin {
			t.sieve = newSieve(t.matcher)
		}
	} else if !t.sieve.passes(value) {
		return t.matcher.Type == labels.MatchNotRegexp
	}
	return t.matcher.Matches(textOf(value))
}

// sieve passes all values that a regular expression matches, and few others.
//
// Between a literal prefix and suffix it looks for words, which are runs of ASCII characters or
// classes of them, all at once (Shift-And: Baeza-Yates and Gonnet, CACM 1992). Each position of a
// word has a bit, and an unused bit follows each word. Words are compared without regard to case.
// Values with other characters than ASCII pass, so Unicode's folding is left to the expression.
type sieve struct {
	prefix, suffix []byte
	positions      [256]uint64 // that accept a byte
	starts         uint64      // the first positions of all words
	needs          []uint64    // the last positions of words of which a match has one
	probe          probe
	next           int // the next unused bit
}

const (
	// beyondASCII is the bit of the word that is any byte above ASCII.
	beyondASCII = 1
	// wordMax is how many positions of a word are looked for.
	wordMax = 12
)

// class is a set of ASCII characters, and word a sequence of them.
type (
	class [utf8.RuneSelf]bool
	word  []*class
)

// newSieve returns nil if m is no regular expression, or one that does not name what it needs.
func newSieve(m *labels.Matcher) *sieve {
	if m.Type != labels.MatchRegexp && m.Type != labels.MatchNotRegexp {
		return nil
	}
	re, err := syntax.Parse(m.Value, syntax.Perl|syntax.DotNL)
	if err != nil {
		return nil
	}
	s := &sieve{starts: beyondASCII, next: 2}
	for b := utf8.RuneSelf; b < len(s.positions); b++ {
		s.positions[b] = beyondASCII
	}
	parts := appendParts(nil, re)
	if n := len(parts); n > 1 && isPlain(parts[n-1]) {
		s.suffix = []byte(string(parts[n-1].Rune))
		parts = parts[:n-1]
	}
	if len(parts) > 1 && isPlain(parts[0]) {
		s.prefix = []byte(string(parts[0].Rune))
		parts = parts[1:]
	}
	for _, words := range needsOf(parts) {
		s.need(words)
	}
	if len(s.needs) == 0 { // the matcher tests a prefix and a suffix itself
		return nil
	}
	return s
}

func (s *sieve) passes(value []byte) bool {
	if len(s.suffix) > 0 && !bytes.HasSuffix(value, s.suffix) || len(s.prefix) > 0 && !bytes.HasPrefix(value, s.prefix) {
		return false
	}
	if s.probe.distance > 0 && s.probe.rejects(value) {
		return false
	}
	var state, reached uint64
	starts := s.starts
	for _, b := range value[len(s.prefix):] {
		state = (2*state + starts) & s.positions[b]
		reached |= state
	}
	for _, ends := range s.needs {
		if reached&(ends|beyondASCII) == 0 {
			return false
		}
	}
	return true
}

// need makes the sieve ask for one of some words, if it has bits left for them.
func (s *sieve) need(words []word) {
	if len(words) == 1 {
		s.probe.improve(words[0])
	}
	size := 0
	for _, w := range words {
		size += len(w) + 1
	}
	if s.next+size > 64 {
		return
	}
	var ends uint64
	for _, w := range words {
		s.starts |= 1 << s.next
		for _, c := range w {
			for b, has := range c {
				if has {
					s.positions[b] |= 1 << s.next
				}
			}
			s.next++
		}
		ends |= 1 << (s.next - 1)
		s.next++
	}
	s.needs = append(s.needs, ends)
}

// probe looks for two characters of a needed word at eight places at once, which rejects most
// values in a quarter of the time that the words take.
type probe struct {
	first, second uint64 // the character in each byte, with the bit of lower case
	distance      int    // below 8; 0 if there is no probe
}

const (
	eachByte  = 0x0101010101010101
	lowerCase = 0x20 * eachByte
	highBits  = 0x80 * eachByte
)

// improve takes two characters of w if they lie further apart than those of p.
func (p *probe) improve(w word) {
	for i := range w {
		for distance := p.distance + 1; distance < min(8, len(w)-i); distance++ {
			if first, second := w[i].only(), w[i+distance].only(); first != 0 && second != 0 {
				*p = probe{uint64(first) * eachByte, uint64(second) * eachByte, distance}
			}
		}
	}
}

// only returns the one character of c, with the bit of lower case; 0 if c has more.
func (c *class) only() (char byte) {
	for b, has := range c {
		if has && char != 0 && char != byte(b)|0x20 {
			return 0
		}
		if has {
			char = byte(b) | 0x20
		}
	}
	return char
}

// rejects reports whether value is in ASCII and lacks the characters. It passes short values.
func (p *probe) rejects(value []byte) bool {
	first, second, distance := p.first, p.second, p.distance
	last := len(value) - distance - 8
	if last < 0 {
		return false
	}
	var found uint64
	for at := 0; at < last+8; at += 8 {
		i := min(at, last)
		a, b := binary.LittleEndian.Uint64(value[i:i+8]), binary.LittleEndian.Uint64(value[i+distance:i+distance+8])
		differ := ((a | lowerCase) ^ first) | ((b | lowerCase) ^ second)
		found |= (differ - eachByte) | a | b // a high bit is set by a zero in differ, or beyond ASCII
	}
	return found&highBits == 0
}

// appendParts appends the expressions that follow one another in re.
func appendParts(parts []*syntax.Regexp, re *syntax.Regexp) []*syntax.Regexp {
	if re.Op != syntax.OpConcat && re.Op != syntax.OpCapture {
		return append(parts, re)
	}
	for _, sub := range re.Sub {
		parts = appendParts(parts, sub)
	}
	return parts
}

// isPlain reports whether re is a literal in ASCII whose case matters.
func isPlain(re *syntax.Regexp) bool {
	return re.Op == syntax.OpLiteral && re.Flags&syntax.FoldCase == 0 && len(string(re.Rune)) == len(re.Rune)
}

// needsOf returns lists of words. Whatever parts match contains a word of each list.
func needsOf(parts []*syntax.Regexp) (needs [][]word) {
	var run word
	extend := func(c *class) { // nil ends the run
		if c == nil && len(run) > 0 {
			needs = append(needs, []word{run})
			run = nil
		} else if c != nil && len(run) < wordMax {
			run = append(run, c)
		}
	}
	for _, re := range parts {
		switch {
		case re.Op == syntax.OpLiteral:
			for _, r := range re.Rune {
				extend(classOf(r, r))
			}
		case re.Op == syntax.OpCharClass:
			extend(classOf(re.Rune...))
		case re.Op == syntax.OpRepeat && re.Sub[0].Op == syntax.OpCharClass:
			for range min(re.Min, wordMax) {
				extend(classOf(re.Sub[0].Rune...))
			}
			if re.Max != re.Min {
				extend(nil)
			}
		case re.Op == syntax.OpPlus || re.Op == syntax.OpRepeat && re.Min > 0:
			extend(nil)
			needs = append(needs, needsOf(appendParts(nil, re.Sub[0]))...)
		default:
			extend(nil)
			if words := oneOf(re); words != nil {
				needs = append(needs, words)
			}
		}
	}
	extend(nil)
	return needs
}

// oneOf returns words of which each branch of an alternation needs one, nil if there are none.
func oneOf(re *syntax.Regexp) (words []word) {
	if re.Op != syntax.OpAlternate {
		return nil
	}
	for _, branch := range re.Sub {
		var best []word
		for _, need := range needsOf(appendParts(nil, branch)) {
			if best == nil || len(need[0]) > len(best[0]) {
				best = need
			}
		}
		if words = append(words, best...); best == nil || len(words) > 64 {
			return nil
		}
	}
	return words
}

// classOf returns the characters in some ranges, in both cases. It returns nil if there are others
// than ASCII among them, but for the two that fold to ASCII: the Kelvin sign and the long s.
func classOf(ranges ...rune) *class {
	c := new(class)
	for ; len(ranges) >= 2; ranges = ranges[2:] {
		for r := ranges[0]; r <= ranges[1]; r++ {
			b := r
			if i := strings.IndexRune("\u017f\u212a", r); i >= 0 {
				b = rune("s k"[i])
			}
			if b >= utf8.RuneSelf {
				return nil
			}
			c[b] = true
			if lower := b | 0x20; lower >= 'a' && lower <= 'z' {
				c[b^0x20] = true
			}
		}
	}
	return c
}
