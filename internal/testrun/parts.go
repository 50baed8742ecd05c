package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
)

const (
	// partTests is how many tests share a process. Small parts let all cores end together.
	partTests = 12
	// partsAtOnceMax bounds the memory of the clusters that the parts start.
	partsAtOnceMax = 8

	// The programs of the parts. Windows needs the extension.
	testsProgram  = "tests.exe"
	eventsProgram = "test2json.exe"
)

// waitingPackage has hundreds of tests that mostly wait for timers. They cannot use t.Parallel,
// since some set variables or count for the whole process.
const waitingPackage = "server"

// startParts compiles a package once, and starts the tests of a pass in several processes.
// The flags go to the compiler. One process can run only one test of a slow package at a time,
// as such a test seeds the global random source.
func startParts(r *report, s suite, pass string, flags []string) (wait func() error) {
	names, _ := s.split(pass)
	if len(names) == 0 {
		return func() error { return nil }
	}
	folder, err := os.MkdirTemp(os.Getenv("GOTMPDIR"), "testrun-")
	if err != nil {
		return func() error { return err }
	}
	if err := buildParts(folder, s.path, pass, flags); err != nil {
		return func() error { return errors.Join(err, os.RemoveAll(folder)) }
	}
	parts := dealParts(names)
	waiting := make(chan int, len(parts))
	for i := range parts {
		waiting <- i
	}
	close(waiting)
	atOnce := partsAtOnceMax
	if s.slow { // Its tests are on virtual time, so each keeps a core busy.
		atOnce = min(runtime.GOMAXPROCS(0), partsAtOnceMax)
	}
	failures := make([]error, len(parts))
	var running sync.WaitGroup
	for range atOnce {
		running.Go(func() {
			for i := range waiting {
				title := fmt.Sprintf("%s (part %d of %d)", s.path, i+1, len(parts))
				test := partCommand(s, folder, title, parts[i])
				test.Env = passEnvironment(pass)
				failures[i] = r.follow(test, pass)
				if failures[i] == nil {
					r.print("ok  \t" + title + "\n")
				}
			}
		})
	}
	return func() error {
		running.Wait()
		return errors.Join(append(failures, os.RemoveAll(folder))...)
	}
}

// dealParts gives the tests to the parts in turn. Tests with similar names take similar times,
// so neighbours in one part would make that part end last.
func dealParts(names []string) [][]string {
	parts := make([][]string, (len(names)+partTests-1)/partTests)
	for i, name := range slices.Sorted(slices.Values(names)) {
		parts[i%len(parts)] = append(parts[i%len(parts)], name)
	}
	return parts
}

// buildParts puts both programs into a folder. go tool test2json would ignore GOFLAGS, and
// compile the standard library again.
func buildParts(folder, path, pass string, flags []string) error {
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", filepath.Join(folder, testsProgram)}
	if pass == racedPass {
		args = append(args, "-race")
	}
	tests := exec.Command("go", slices.Concat(args, flags, []string{path})...)
	tests.Env = passEnvironment(pass)
	events := exec.Command("go", "build", "-o", filepath.Join(folder, eventsProgram), "cmd/test2json")
	for _, build := range []*exec.Cmd{tests, events} {
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build the tests of %s: %w\n%s", path, err, out)
		}
	}
	return nil
}

// partCommand runs some tests. Those of a slow package leave the cores to other tests, which have real deadlines.
func partCommand(s suite, folder, title string, names []string) *exec.Cmd {
	line := []string{
		filepath.Join(folder, eventsProgram), "-t", "-p", title, filepath.Join(folder, testsProgram),
		"-test.v=test2json", "-test.paniconexit0", "-test.short", "-test.timeout=1h", "-test.run=^(" + strings.Join(names, "|") + ")$",
	}
	if nice, err := exec.LookPath("nice"); err == nil && s.slow {
		line = slices.Insert(line, 0, nice)
	}
	test := exec.Command(line[0], line[1:]...)
	test.Dir = s.folder
	return test
}
