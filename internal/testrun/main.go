// Command testrun runs the short forms of tests, and lists the slowest tests and the skipped ones.
//
//	testrun -quick
//	testrun -changed=[COMMIT] [-race [FLAG...]]
//	testrun -go [-C FOLDER] ARGUMENT...
//	testrun [-race | -race=raced | -race=unraced] PACKAGE... [-- FLAG...]
//
// With -quick it runs the first tier: the packages of quick.txt, and then the built binary.
//
// With -changed it runs what the files that differ from a commit ask for: see changed.go.
//
// With -go it passes its arguments to go test, and only reports.
//
// With -race there are two passes. The second has no race detector, and runs the tests that
// are marked for it. The flags go to go test in the first pass. A value picks one pass.
// The unraced tests of a slow package start first, and run beside both passes.
// Those tests, and the tests of server in each pass, run in several processes: see parts.go.
//
// If TESTRUN_SKIPPED names a file, the skipped tests are also appended to it.
//
// Above: the Makefile. Below: go test, go list and git.
// Concurrency: the parts of a package share the report with the passes.
// Read marks.go first.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

func main() {
	r := newReport(os.Stdout)
	err := runArguments(r, os.Args[1:])
	if path := os.Getenv("TESTRUN_SKIPPED"); path != "" {
		err = errors.Join(err, r.appendSkipped(path))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(1)
	}
}

func runArguments(r *report, args []string) error {
	var mode, value string
	if len(args) > 0 {
		mode, value, _ = strings.Cut(args[0], "=")
	}
	switch {
	case mode == "-quick":
		return runQuick(r, quickList)
	case mode == "-changed":
		return runChanged(r, quickList, value, args[1:])
	case mode == "-go":
		return runGoTest(r, args[1:])
	case mode == "-race" && value != "":
		return runPackages(r, []string{value}, args[1:])
	case mode == "-race":
		return runPackages(r, []string{racedPass, unracedPass}, args[1:])
	}
	return runPackages(r, []string{plainPass}, args)
}

// runGoTest calls go test, which by itself prints a skipped test as passed.
func runGoTest(r *report, args []string) error {
	test := exec.Command("go", "test", "-json")
	// Go takes -C only as the first flag, and the Makefile's variables put others before it.
	if i := slices.Index(args, "-C"); i >= 0 && i+1 < len(args) {
		test.Dir = args[i+1]
		args = slices.Delete(args, i, i+2)
	}
	test.Args = append(test.Args, args...)
	r.verbose = slices.Contains(args, "-v")
	defer r.printSummary()
	return r.follow(test, plainPass)
}

func runPackages(r *report, passes, patterns []string) (err error) {
	if !slices.Contains([]string{plainPass, racedPass, unracedPass}, passes[0]) {
		return fmt.Errorf("there is no pass %q: choose %s or %s", passes[0], racedPass, unracedPass)
	}
	var flags []string
	if i := slices.Index(patterns, "--"); i >= 0 {
		flags = patterns[i+1:]
		patterns = patterns[:i]
	}
	suites, err := listSuites(patterns)
	if err != nil {
		return err
	}
	defer r.printSummary()
	var waits []func() error
	for _, s := range suites {
		if s.slow && slices.Contains(passes, unracedPass) {
			waits = append(waits, startParts(r, s, unracedPass, nil))
		}
	}
	for _, pass := range passes {
		err = errors.Join(err, runPass(r, suites, pass, flags))
	}
	for _, wait := range waits {
		err = errors.Join(err, wait())
	}
	return err
}

// listSuites returns the packages that have tests. The largest come first, as they take longest.
func listSuites(patterns []string) (suites []suite, err error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}"
	list := exec.Command("go", append([]string{"list", "-find", "-f", format}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		path, folder, _ := strings.Cut(strings.TrimSpace(line), " ")
		s, err := readSuite(os.DirFS(folder))
		if err != nil {
			return nil, fmt.Errorf("read the tests of %s: %w", path, err)
		}
		s.path = path
		s.folder = folder
		suites = append(suites, s)
	}
	if len(suites) == 0 {
		return nil, fmt.Errorf("no package of %v has tests", patterns)
	}
	slices.SortStableFunc(suites, func(a, b suite) int { return cmp.Compare(b.sourceBytes, a.sourceBytes) })
	return suites, nil
}

// runPass runs the packages that have a test for the pass. The unraced tests of slow packages have started before.
func runPass(r *report, suites []suite, pass string, flags []string) (err error) {
	if pass == unracedPass {
		flags = nil
		suites = slices.DeleteFunc(slices.Clone(suites), func(s suite) bool { return s.slow })
	}
	if pass != plainPass {
		r.print("== " + pass + " tests\n")
	}
	wait := func() error { return nil }
	if i := slices.IndexFunc(suites, func(s suite) bool { return s.name() == waitingPackage }); i >= 0 {
		wait = startParts(r, suites[i], pass, flags)
		suites = slices.Concat(suites[:i], suites[i+1:])
	}
	for _, group := range groupSuites(pass, suites) {
		err = errors.Join(err, runGroup(r, group, pass, flags))
	}
	return errors.Join(err, wait())
}

// passEnvironment returns the variables with which a pass compiles and runs its tests. Nil keeps those of this process.
func passEnvironment(pass string) []string {
	if pass != racedPass {
		return nil
	}
	// The detector otherwise waits a second at the end of each package.
	return append(os.Environ(), "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"))
}

// runGroup calls go test once. It passes only flags with which Go caches the results.
func runGroup(r *report, suites []suite, pass string, flags []string) error {
	var paths []string
	for _, s := range suites {
		paths = append(paths, s.path)
	}
	// Many tests wait for timers, so more packages run at once than there are cores.
	parallel := runtime.GOMAXPROCS(0) + 2
	test := exec.Command("go", "test", "-json", "-short", "-vet=off", "-timeout=40m", skipFlag(pass, suites...))
	test.Env = passEnvironment(pass)
	if pass == racedPass {
		parallel--
		test.Args = append(test.Args, "-race")
	}
	test.Args = slices.Concat(test.Args, []string{fmt.Sprint("-p=", parallel)}, flags, paths)
	return r.follow(test, pass)
}

// follow runs a command that prints the events of tests.
func (r *report) follow(test *exec.Cmd, pass string) error {
	test.Stderr = os.Stderr
	events, err := test.StdoutPipe()
	if err != nil {
		return err
	}
	if err := test.Start(); err != nil {
		return err
	}
	return errors.Join(r.read(events, pass), test.Wait())
}
