//go:build e2e

package storm

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// node is a server whose folder and addresses outlast its processes.
type node struct {
	name   string
	index  int // among the nodes of the cluster; -1: it is none of them
	folder string
	region string // "": it is of none
	// The addresses of its ports.
	http, redis, redisCluster, mongo, etcd, between, link string
	network                                               *os.File // its namespace; nil: that of the test

	program string
	flags   []string // beyond those of all nodes
	alone   bool     // it starts as a single node
	plain   bool     // it starts with only the flags that the first release knows
	second  bool     // it starts as a spare, and is of shard 2 while there is one
	// spare says that it is of no shard, or that its region is brought forward, so its clients rest.
	spare atomic.Bool

	process *processtest.Process // nil: it is not meant to run
	exits   int                  // how often it has ended by itself since it was last ready
	// older says that the process is of an earlier release, whose readiness promises less.
	older atomic.Bool
}

func (n *node) String() string { return n.name }

func (n *node) url() string { return "http://" + n.http }

func (s *storm) newNode(name string) *node {
	n := &node{name: name, index: -1, program: program, folder: filepath.Join(s.newDisk(), "data")}
	for _, address := range []*string{&n.http, &n.redis, &n.redisCluster, &n.mongo, &n.etcd, &n.between, &n.link} {
		*address = processtest.FreeAddress(s.t)
	}
	s.t.Cleanup(func() { s.kill(n) })
	return n
}

// eagerFlags make a node look for damage often. Programs that lack one do not get it.
var eagerFlags = []string{"--storage.scrub-interval=5s", "--storage.scrub-rate=0"}

func (s *storm) arguments(n *node) []string {
	args := []string{
		"serve", "--storage.path=" + n.folder, "--http.listen=" + n.http, "--self-scrape.interval=0s",
		"--web.enable-admin-api=true", "--storage.memory=512MiB", "--storage.disk-reserve=128MiB",
	}
	if n.plain {
		return args
	}
	args = append(args, "--redis.listen="+n.redis, "--mongo.listen="+n.mongo, "--etcd.listen="+n.etcd, "--redis.max-memory=64MiB")
	if n.network != nil { // the test's clients come from another address
		args = append(args, "--redis.protected-mode=false", "--mongo.protected-mode=false", "--etcd.protected-mode=false")
	}
	for _, flag := range eagerFlags {
		if name, _, _ := strings.Cut(flag, "="); (!s.untimed || !s.sharded) && s.knowsFlag(n.program, name) {
			args = append(args, flag)
		}
	}
	if n.index >= 0 {
		args = append(args, s.load.flags()...)
	}
	if !n.alone {
		var join []string
		for _, o := range s.nodes {
			if !o.second {
				join = append(join, o.between)
			}
		}
		args = append(args, "--cluster.join="+strings.Join(join, ","), "--cluster.listen="+n.between, "--cluster.name="+n.name,
			"--cluster.secret-file="+filepath.Join(s.folder, "secret"))
	}
	if s.sharded && n.program == program {
		args = append(args, "--redis.cluster-listen="+n.redisCluster, "--backup.to="+s.backups, "--backup.schedule=none")
	}
	if n.region != "" {
		args = append(args, s.regionFlags(n)...)
	}
	if n.second {
		args = append(args, "--cluster.spare")
	}
	return append(args, n.flags...)
}

// helps has the help of each program's server.
var helps = map[string][]byte{}

func (s *storm) knowsFlag(program, name string) bool {
	if helps[program] == nil {
		var err error
		helps[program], err = command(s.t.Context(), program, "serve", "--help").CombinedOutput()
		s.must(err)
	}
	return bytes.Contains(helps[program], []byte(name))
}

// command prepares a program that gets no settings from the environment, and dies with the test.
func command(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := processtest.Command(ctx, path, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TZ=UTC"}
	return cmd
}

// varve runs a command of the present program. Its error has the output.
func (s *storm) varve(args ...string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	if out, err := command(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("varve %s: %w: %.1500s", strings.Join(args, " "), err, out)
	}
	return nil
}

func (s *storm) logPath(n *node) string { return filepath.Join(s.folder, n.name+".log") }

func (s *storm) logOf(n *node) []byte {
	text, err := os.ReadFile(s.logPath(n))
	s.must(err)
	return text
}

// start does not wait until the nodes are ready.
func (s *storm) start(nodes ...*node) {
	for _, n := range nodes {
		log, err := os.OpenFile(s.logPath(n), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		s.must(err)
		cmd := command(context.Background(), n.program, s.arguments(n)...)
		cmd.Stdout = log
		cmd.Stderr = log
		s.notef("  start %s %s", n, strings.Join(n.flags, " "))
		fmt.Fprintf(log, "=== %s %s\n", clock(time.Now()), cmd)
		n.older.Store(n.program != program)
		var p *processtest.Process
		s.must(cmp.Or(inNetwork(n.network, func() (err error) {
			p, err = processtest.Launch(cmd)
			return err
		}), log.Close()))
		s.stalls.watch(p.Pid())
		go func() {
			<-p.Exited
			s.stalls.forget(p.Pid())
		}()
		n.process = p
	}
}

func (s *storm) signal(n *node, signal syscall.Signal) {
	s.notef("  signal %s: %v", n, signal)
	_ = n.process.Process.Signal(signal) // supervise reports a process that has ended
}

func (s *storm) kill(nodes ...*node) {
	for _, n := range nodes {
		if n.process != nil {
			s.signal(n, syscall.SIGKILL)
		}
	}
	for _, n := range nodes {
		if n.process != nil {
			<-n.process.Exited
			n.process = nil
		}
	}
}

// stop ends nodes cleanly, all at once.
func (s *storm) stop(nodes ...*node) {
	const stopMax = 10 * time.Second
	s.supervise()
	processes := make([]*processtest.Process, len(nodes))
	for i, n := range nodes {
		processes[i] = n.process
		s.signal(n, syscall.SIGTERM)
		n.process = nil
	}
	for i, p := range processes {
		s.expect(nodes[i].name+" ends after SIGTERM", stopMax, func() error {
			if !p.Ended() {
				return errNotYet
			}
			return nil
		})
		p.Kill() // It should have ended.
		if p.Err != nil {
			s.failf("after SIGTERM %s ended with %v", nodes[i], p.Err)
		}
	}
}

func (s *storm) restartCleanly(n *node) {
	s.stop(n)
	s.start(n)
	s.settle()
}

// supervise fails the test for each node that has ended by itself. It starts the node again,
// in the end with an empty folder, so that one run can find more than one fault.
func (s *storm) supervise() {
	const exitsMax = 3
	for _, n := range s.all() {
		if n.process == nil || !n.process.Ended() {
			continue
		}
		log := s.logOf(n)
		log = log[max(len(log)-600, 0):]
		if n.older.Load() && bytes.Contains(log, []byte("open the database: no majority")) {
			s.notef("  %s has given up catching up, as earlier releases do", n)
			s.start(n)
			continue
		}
		s.failf("%s ended by itself with %v: %s", n, n.process.Err, log)
		n.process = nil
		n.exits++
		switch {
		case n.exits > exitsMax:
			s.fatalf("%s does not start", n)
		case n.exits == exitsMax:
			s.empty(n)
		}
		s.start(n)
	}
}

func (s *storm) empty(n *node) {
	s.notef("  empty the folder of %s", n)
	s.must(os.RemoveAll(n.folder))
}
