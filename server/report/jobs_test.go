package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/tenant"
)

// jobCall matches the call that begins a job. A name that is no literal stands as its expression.
var jobCall = regexp.MustCompile(`(?:health\.(RunJob|BeginJob|BeginRound|PollJob)|(?:rror|failure|unstored)\.(Watch))` +
	`\([^,]+, (?:fmt.Sprint\()?"?([^",]+)"?(, health\.Long)?`)

var begunAttempt = regexp.MustCompile(`(\w+) := (?:health\.BeginJob\(|\S+(?:rror|failure|unstored)\.Begin\(\))`)

// jobsOfTheSource returns the jobs of all packages. It also checks that each function ends the attempts that it begins.
func jobsOfTheSource(t *testing.T) (calls [][]string) {
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (path != "." && d.Name()[0] == '.' || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(root, path)
		for function := range strings.SplitSeq(string(text), "\nfunc ") {
			if !strings.Contains(function, "health.") && !strings.Contains(function, ".Watch(") && !strings.Contains(function, ".Begin()") {
				continue
			}
			calls = append(calls, jobCall.FindAllStringSubmatch(function, -1)...)
			for _, begun := range begunAttempt.FindAllStringSubmatch(function, -1) {
				if !strings.Contains(function, begun[1]+".End()") {
					t.Errorf("%s: %s never ends", path, begun[1])
				}
			}
		}
		return err
	})
	if err != nil || len(calls) < 35 {
		t.Fatalf("%d jobs: %v", len(calls), err)
	}
	return calls
}

// hang begins a job by one of the functions of package health. The job hangs until end.
func hang(ctx context.Context, by, name string, p health.Patience) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	block := func() error { <-ctx.Done(); return nil }
	stop := func() {}
	switch by {
	case "BeginRound":
		_, stop = health.BeginRound(ctx, name, p)
	case "PollJob":
		stop = health.PollJob(ctx, name, block)
	case "Watch":
		var work health.LastError
		work.Begin()
		stop = work.Watch(ctx, name)
	default:
		go func() { _ = health.RunJob(ctx, name, p, func(context.Context) error { return block() }) }()
	}
	return func() { cancel(); stop() }
}

func TestEveryJobThatHangsIsAFinding(t *testing.T) {
	calls := jobsOfTheSource(t)
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, job := range calls {
			name, patience := job[3], health.Brief
			if job[4] != "" {
				patience = health.Long
			}
			end := hang(w.ForJobs(t.Context()), job[1]+job[2], name, patience)
			time.Sleep(time.Duration(patience) + 61*time.Second)
			got := w.report(tenant.Default)["server"]
			names := func(f health.Finding) bool {
				return f.Kind == "job-stalls" && strings.Contains(f.Text, fmt.Sprintf("%q", name))
			}
			if got.State != health.Warning || !slices.ContainsFunc(got.Findings, names) {
				t.Errorf("%s hangs: %+v", name, got)
			}
			end()
		}
		time.Sleep(time.Second)
		if got := w.report(tenant.Default)["server"]; got.State != health.OK {
			t.Errorf("all have ended: %+v", got)
		}
	})
}

func TestALeaderThatLivesAndNeverAnswersIsNoExcuse(t *testing.T) {
	late := errors.Join(call.ErrBroken, context.DeadlineExceeded)
	for last, excused := range map[error]bool{late: false, errors.Join(late, call.ErrUnsent): true, call.ErrBroken: true} {
		if lacksLeader(&call.Unreached{Last: last}) != excused {
			t.Errorf("%v: want excused %t", last, excused)
		}
	}
}
