package main

import (
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTheListPicksTests(t *testing.T) {
	const source = "//test:unraced\npackage p\nfunc TestA(t)\n//test:both\nfunc TestB(t)\n" +
		"//test:unraced\nfunc TestC(t)\n//test:slow\nfunc TestD(t)\n"
	s, err := readSuite(fstest.MapFS{"a_test.go": {Data: []byte(source)}})
	if err != nil {
		t.Fatal(err)
	}
	s.path = modulePrefix + "p"
	for list, want := range map[string]string{
		"# all\n\np # TestC": "^(TestC|TestD)$",
		"p TestC\np -TestA":  "^(TestA|TestD)$",
		"p TestE":            "there is no test TestE",
		"p -TestE":           "there is no test TestE",
		"p -TestA -TestB":    "no test is left to run",
		"q":                  "q is no package with tests",
	} {
		picked, err := pickSuites([]suite{s}, list)
		got := skipFlag(plainPass, picked...)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
}

func TestTheLastLineSaysWhatIsLeftOut(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the tests of the binary need Linux")
	}
	const head = "package p\nimport \"testing\"\n"
	t.Chdir(t.TempDir())
	t.Setenv("CGO_ENABLED", "0")
	if err := os.CopyFS(".", fstest.MapFS{
		"go.mod":              {Data: []byte("module " + strings.TrimSuffix(modulePrefix, "/"))},
		"a/a_test.go":         {Data: []byte(head + "func TestA(*testing.T) {}\nfunc TestB(t *testing.T) { t.Fail() }\n")},
		"b/b_test.go":         {Data: []byte(head + "func TestA(t *testing.T) { t.Fail() }\n")},
		"e2e/smoke/s_test.go": {Data: []byte("//go:build e2e\n\n" + head + "func TestA(*testing.T) {}\n")},
	}); err != nil {
		t.Fatal(err)
	}
	const want = "\n1 of 2 packages passed without their 1 slower tests, and the built binary passed; make test-all runs the others\n"
	var out strings.Builder
	if err := runQuick(newReport(&out), "a -TestB"); err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %v\n%s", err, &out)
	}
	if err := os.WriteFile("e2e/smoke/s_test.go", []byte(head+"func TestA(t *testing.T) { t.Fail() }\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out.Reset()
	if err := runQuick(newReport(&out), "a -TestB"); err == nil || strings.Contains(out.String(), "passed") {
		t.Errorf("a broken binary gives %v\n%s", err, &out)
	}
}
