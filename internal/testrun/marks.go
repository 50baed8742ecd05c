package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// A test is raced unless the line above it is "//test:unraced". Above the package clause of one
// test file that mark counts for the whole folder, and "//test:raced" makes an exception.
// "//test:both" is for a test that has a smaller form under the race detector.
const (
	markPrefix  = "//test:"
	racedMark   = "raced"
	unracedMark = "unraced"
	bothMark    = "both"
)

var testFunction = regexp.MustCompile(`^func ((?:Test|Fuzz|Example)[^(]*)\(`)

// suite is the tests of one package.
type suite struct {
	path        string
	sourceBytes int
	tests       map[string][]string // names by mark
}

func readSuite(folder fs.FS) (suite, error) {
	s := suite{tests: map[string][]string{}}
	files, err := fs.Glob(folder, "*_test.go")
	if err != nil {
		return s, err
	}
	usual := racedMark
	for _, file := range files {
		source, err := fs.ReadFile(folder, file)
		if err != nil {
			return s, err
		}
		packageMark, err := s.addFile(string(source))
		if err != nil {
			return s, fmt.Errorf("%s: %w", file, err)
		}
		usual = cmp.Or(packageMark, usual)
	}
	s.tests[usual] = append(s.tests[usual], s.tests[""]...)
	delete(s.tests, "")
	return s, nil
}

func (s *suite) addFile(source string) (packageMark string, err error) {
	s.sourceBytes += len(source)
	mark := ""
	for line := range strings.Lines(source) {
		switch name := testFunction.FindStringSubmatch(line); {
		case name != nil && name[1] != "TestMain":
			s.tests[mark] = append(s.tests[mark], name[1])
		case mark != "" && strings.HasPrefix(line, "package "):
			packageMark = mark
		case mark != "":
			return "", fmt.Errorf("%s%s must stand right above a test or the package clause", markPrefix, mark)
		}
		mark = ""
		if rest, found := strings.CutPrefix(line, markPrefix); found {
			mark = strings.TrimSpace(rest)
			if mark != racedMark && mark != unracedMark && mark != bothMark {
				return "", fmt.Errorf("unknown mark %s%s", markPrefix, mark)
			}
		}
	}
	return packageMark, nil
}

// skipFlag leaves out the tests of the other pass.
func (s *suite) skipFlag(mark string) string {
	other := racedMark
	if mark == racedMark {
		other = unracedMark
	}
	return "-test.skip=^(" + strings.Join(s.tests[other], "|") + ")$"
}
