//go:build e2e

package redis

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
)

// python is the interpreter for which Debian installs its packages.
const python = "/usr/bin/python3"

// programFolder outlasts all tests.
var programFolder string

var installOnce = sync.OnceValues(func() ([]byte, error) {
	if _, err := os.Stat("programs/node_modules/.package-lock.json"); err != nil {
		npm := processtest.Command(context.Background(), "npm", "ci", "--ignore-scripts", "--omit=optional", "--no-audit", "--no-fund")
		npm.Dir = "programs"
		if output, err := npm.CombinedOutput(); err != nil {
			return output, err
		}
	}
	return processtest.Build("programs", filepath.Join(programFolder, "program"), ".").CombinedOutput()
})

// installPrograms returns the path of the program that uses the Go libraries.
func installPrograms(t *testing.T) string {
	if output, err := installOnce(); err != nil {
		t.Fatalf("install the programs: %v\n%s", err, output)
	}
	return filepath.Join(programFolder, "program")
}

// Each program checks its own replies, and prints "passed" last.
func TestClientsRunUnchanged(t *testing.T) {
	t.Parallel()
	s := startVarve(t, processtest.Binary(t))
	for name, command := range map[string][]string{
		"redis-cli":  {"sh", "cli.sh"},
		"go-redis":   {installPrograms(t), "client"},
		"redis-py":   {python, "client.py"},
		"node-redis": {"node", "client.mjs"},
		"django":     {python, "django_cache.py"},
		"rails":      {"ruby", "rails_cache.rb"},
	} {
		s.dial().Expect("+OK", "FLUSHALL")
		t.Run(name, func(t *testing.T) {
			if !strings.HasSuffix(spawn(t, s.environment(), command...).succeed(), "passed\n") {
				t.Error("the program did not reach its end")
			}
		})
	}
}

// queue is a job queue's program. "enqueue" adds the jobs 0 to $JOBS-1, and repeats
// one only if it was not acknowledged. A worker appends each job to $FOLDER/done.
type queue struct {
	name          string
	enqueue, work []string
	// slots is the concurrency of a queue that takes jobs with BRPOP. It loses a job
	// that is on the wire during a kill, with Redis too. So it is killed while all
	// slots are inside a job: jobs wait while $FOLDER/hold exists.
	// Other queues are killed at any moment, and with $STUCK a worker's first job never ends.
	slots int
	// signal ends a worker.
	signal syscall.Signal
	// afterKill lets the time pass after which the queue takes back a dead worker's jobs.
	afterKill func(*server)
}

func queues(goProgram string) []queue {
	return []queue{
		// Sidekiq keeps a running job in the worker alone; SIGTERM aborts and returns it.
		{"sidekiq", []string{"ruby", "sidekiq_jobs.rb", "enqueue"}, strings.Fields("sidekiq -r ./sidekiq_jobs.rb -c 4 -t 1"), 4, syscall.SIGTERM, func(*server) {}},
		{"celery", []string{python, "celery_jobs.py", "enqueue"}, []string{python, "celery_jobs.py", "work"}, 1, syscall.SIGKILL, func(*server) { time.Sleep(time.Second) }},
		{"bullmq", []string{"node", "bullmq_jobs.mjs", "enqueue"}, []string{"node", "bullmq_jobs.mjs", "work"}, 0, syscall.SIGKILL, func(*server) {}},
		// asynq waits a fixed minute; the test moves its leases into the past instead.
		{"asynq", []string{goProgram, "enqueue"}, []string{goProgram, "work"}, 0, syscall.SIGKILL, func(s *server) {
			s.dial().Expect(":", "ZUNIONSTORE", "asynq:{default}:lease", "1", "asynq:{default}:lease", "WEIGHTS", "0")
		}},
	}
}

func TestQueuesLoseNoJobWhenKilled(t *testing.T) {
	t.Parallel()
	binary := processtest.Binary(t)
	for _, q := range queues(installPrograms(t)) {
		t.Run(q.name, func(t *testing.T) {
			t.Parallel()
			if lost := q.run(t, binary, seeds.Count(t, "VARVE_JOBS", 600, 25_000), patience); lost != 0 {
				t.Errorf("%d jobs were never done", lost)
			}
		})
	}
}

// run returns the number of jobs that are not done when none was finished for the idle time.
func (q queue) run(t *testing.T, binary string, jobs int, idle time.Duration) int {
	s, folder := startVarve(t, binary, "--redis.durability=always"), t.TempDir()
	environment := append(s.environment(), "FOLDER="+folder, fmt.Sprint("JOBS=", jobs))
	lines := func(name string) []string {
		text, _ := os.ReadFile(filepath.Join(folder, name)) // it is missing at first
		return strings.Fields(string(text))
	}
	done := func() int { return len(slices.Compact(slices.Sorted(slices.Values(lines("done"))))) }
	var worker *process
	reach := func(wanted int) {
		for seen, since := 0, time.Now(); seen < wanted && time.Since(since) < idle; time.Sleep(time.Duration(jobs) * 10 * time.Microsecond) {
			worker.mustRun()
			if now := done(); now > seen {
				seen, since = now, time.Now()
			}
		}
	}
	during := func(kill func()) {
		if q.slots > 0 {
			check(t, os.WriteFile(filepath.Join(folder, "hold"), nil, 0o600))
			await(t, "all slots are inside a job", func() bool { return len(lines("hold")) >= min(q.slots, jobs-done()) })
		}
		kill()
		check(t, os.RemoveAll(filepath.Join(folder, "hold")))
	}

	producer := spawn(t, environment, q.enqueue...)
	s.dial().Await("db0", "INFO", "keyspace")
	s.killAndRestart()
	rounds := min(1+jobs/5000, 10)
	for round := range rounds {
		worker = spawn(t, append(environment, "STUCK=1"), q.work...)
		reach(jobs * (4*round + 1) / (4 * rounds))
		during(s.killAndRestart)
		reach(min(max(done()+10, jobs*(4*round+2)/(4*rounds)), jobs*9/10))
		during(func() { worker.stop(q.signal) })
		q.afterKill(s)
	}
	left := jobs - done()
	worker = spawn(t, environment, q.work...)
	producer.succeed()
	reach(jobs)
	t.Logf("%d of %d jobs done, %d repeated, %d after the last kill; server killed %d times, worker %d times",
		done(), jobs, len(lines("done"))-done(), left, rounds+1, rounds)
	return jobs - done()
}
