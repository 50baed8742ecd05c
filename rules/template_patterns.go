package rules

import (
	"cmp"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// Bounds of regular expressions in templates. A search takes up to the bytes of its text times
// the instructions of its pattern.
const (
	patternBytesMax = 32 << 10
	instructionsMax = 100_000
	matchStepsMax   = 1 << 31
	// replaceStepsMax is lower, as nothing can interrupt a replacement.
	replaceStepsMax = 1 << 29
	// checkSteps is the work between two looks whether a match has to end.
	checkSteps = 1 << 20
	// What compiling takes for an instruction, and for a class such as \pL.
	instructionBytes, classBytes = 128, 8 << 10
)

// patterns has bounded forms of Prometheus's functions that take a regular expression.
type patterns struct {
	bytes       *allowance // may be nil
	interrupted func() error
}

func (p patterns) functions() map[string]any {
	return map[string]any{"match": p.match, "reReplaceAll": p.replaceAll}
}

// compile also returns the most steps that one search in text takes.
func (p patterns) compile(pattern, text string, stepsMax int64) (*regexp.Regexp, int64, error) {
	if len(pattern) > patternBytesMax {
		return nil, 0, fmt.Errorf("the regular expression has more than %d bytes", patternBytesMax)
	}
	classes := strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`)
	if err := cmp.Or(p.interrupted(), p.bytes.check(classBytes, classes)); err != nil {
		return nil, 0, err
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, 0, err
	}
	size := instructions(tree)
	steps := int64(size) * int64(len(text)+1)
	if size > instructionsMax {
		return nil, 0, fmt.Errorf("the regular expression has more than %d instructions", instructionsMax)
	} else if steps > stepsMax {
		return nil, 0, tooManySteps(stepsMax)
	}
	if err := p.bytes.check(instructionBytes, size); err != nil {
		return nil, 0, err
	}
	compiled, err := regexp.Compile(pattern)
	return compiled, steps, err
}

func tooManySteps(stepsMax int64) error {
	return fmt.Errorf("the regular expression may need more than %d steps in this text", stepsMax)
}

// instructions estimates the size of a compiled pattern. The parser has bounded its repetitions.
func instructions(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += instructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		n *= max(tree.Min, tree.Max, 1)
	}
	return n
}

func (p patterns) match(pattern, text string) (bool, error) {
	compiled, steps, err := p.compile(pattern, text, matchStepsMax)
	if err != nil || steps <= checkSteps {
		return err == nil && compiled.MatchString(text), err
	}
	every := int(int64(len(text)) / (steps / checkSteps))
	matches := compiled.MatchReader(&watchedText{Reader: strings.NewReader(text), every: every, interrupted: p.interrupted})
	return matches, p.interrupted()
}

// watchedText ends early when the template has to end.
type watchedText struct {
	*strings.Reader
	every, left int // runes between two checks, and until the next
	interrupted func() error
}

// ReadRune implements io.RuneReader.
func (t *watchedText) ReadRune() (rune, int, error) {
	if t.left--; t.left < 0 {
		if err := t.interrupted(); err != nil {
			return 0, 0, err
		}
		t.left = t.every
	}
	return t.Reader.ReadRune()
}

// replaceAll counts the matches first, because each search may read to the end of the text.
func (p patterns) replaceAll(pattern, replacement, text string) (string, error) {
	if err := p.bytes.check(len(text)+1, len(replacement)); err != nil {
		return "", err
	}
	compiled, steps, err := p.compile(pattern, text, replaceStepsMax)
	if err != nil {
		return "", err
	}
	if most := int(replaceStepsMax / steps); most <= len(text) && len(compiled.FindAllStringIndex(text, most)) == most {
		return "", tooManySteps(replaceStepsMax)
	}
	if err := p.interrupted(); err != nil {
		return "", err
	}
	return compiled.ReplaceAllString(text, replacement), nil
}
