//go:build e2e

package storm

import (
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

// node adds ports, a network and a disk to a server. Without a Process it is not meant to run.
type node struct {
	*processtest.Node
	index  int    // among the nodes of the cluster; -1: it is none of them
	region string // "": it is of none
	// The addresses of its other ports.
	redis, redisCluster, mongo, etcd, link string
	network                                *os.File // its namespace; nil: that of the test

	plain  bool // it starts with no ports for keys, and no flags of the load
	second bool // it starts as a spare, and is of shard 2 while there is one
	// spare says that it is of no shard, or that its region is brought forward, so its clients rest.
	spare atomic.Bool
	// skew is how far its clock is ahead at its next start.
	skew time.Duration

	crashes int  // how often it has started after another end than a clean stop
	unclean bool // it has not stopped cleanly since its last start
	exits   int  // how often it has ended by itself since it was last ready
	// older says that the process is of an earlier release, whose readiness promises less.
	older atomic.Bool
}

func (n *node) String() string { return n.Name }

func (s *storm) newSingleNode(name string) *node {
	n := s.newNode(processtest.NewNode(s.t))
	n.Name = name
	return n
}

func (s *storm) newNode(server *processtest.Node) *node {
	n := &node{Node: server, index: -1}
	n.Folder = filepath.Join(s.newDisk(), "data")
	for _, address := range []*string{&n.redis, &n.redisCluster, &n.mongo, &n.etcd, &n.link} {
		*address = processtest.FreeAddress(s.t)
	}
	s.t.Cleanup(func() { s.kill(n) })
	return n
}

// eagerFlags make a node look for damage often. Programs that lack one do not get it.
var eagerFlags = []string{"--storage.scrub-interval=5s", "--storage.scrub-rate=0"}

// flags returns the flags that the storm gives to a node. The node's own flags override them.
func (s *storm) flags(n *node) []string {
	args := []string{"--self-scrape.interval=0s", "--web.enable-admin-api=true", "--storage.memory=512MiB", "--storage.disk-reserve=128MiB"}
	args = append(args, n.addressFlags()...)
	if n.network != nil && n.Knows("--web.protected-mode") { // The test's clients come from another address.
		args = append(args, "--web.protected-mode=false")
	}
	if n.plain {
		return args
	}
	args = append(args, "--redis.listen="+n.redis, "--mongo.listen="+n.mongo, "--etcd.listen="+n.etcd, "--redis.max-memory=64MiB")
	if n.network != nil { // the test's clients come from another address
		args = append(args, "--redis.protected-mode=false", "--mongo.protected-mode=false", "--etcd.protected-mode=false")
	}
	for _, flag := range eagerFlags {
		if name, _, _ := strings.Cut(flag, "="); (!s.untimed || !s.sharded) && n.Knows(name) {
			args = append(args, flag)
		}
	}
	if n.index >= 0 {
		args = append(args, s.load.flags()...)
	}
	if n.index > 0 && n.Knows("--storage.memory-limit") { // members differ, and the first has no limit of its own
		args = append(args, "--storage.memory-limit="+[]string{"1GiB", "768MiB"}[n.index%2])
	}
	if s.sharded {
		args = append(args, "--redis.cluster-listen="+n.redisCluster, "--backup.to="+s.backups, "--backup.schedule=none")
	}
	if n.region != "" {
		args = append(args, s.regionFlags(n)...)
	}
	return args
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

func (s *storm) logPath(n *node) string { return filepath.Join(s.folder, n.Name+".log") }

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
		cmd := command(context.Background(), n.Binary, n.Arguments(s.flags(n)...)...)
		if n.skew != 0 {
			cmd = command(context.Background(), fmt.Sprintf("/proc/%d/exe", os.Getpid()), n.Arguments(s.flags(n)...)...)
			cmd.Env = append(cmd.Env, skewVariable+"="+n.skew.String())
		}
		if n.network != nil {
			cmd = s.onHost(n, cmd)
		}
		cmd.Stdout = log
		cmd.Stderr = log
		s.notef("  start %s %s", n, strings.Join(n.Flags, " "))
		fmt.Fprintf(log, "=== %s %s\n", clock(time.Now()), cmd)
		s.countCrash(n)
		n.older.Store(n.Binary != program)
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
		n.Process = p
	}
}

// countCrash is called before each start. From a node's third crash on, VarveCrashLoop has a reason.
func (s *storm) countCrash(n *node) {
	if n.unclean {
		n.crashes++
	}
	n.unclean = true
	if n.crashes >= 3 {
		s.crashLoop.Store(true)
	}
}

func (s *storm) signal(n *node, signal syscall.Signal) {
	s.notef("  signal %s: %v", n, signal)
	_ = n.Process.Process.Signal(signal) // supervise reports a process that has ended
}

func (s *storm) kill(nodes ...*node) {
	for _, n := range nodes {
		if n.Process != nil {
			s.signal(n, syscall.SIGKILL)
		}
	}
	for _, n := range nodes {
		if n.Process != nil {
			<-n.Process.Exited
			n.Process = nil
		}
	}
}

// stop ends nodes cleanly, all at once.
func (s *storm) stop(nodes ...*node) {
	const stopMax = 10 * time.Second
	s.supervise()
	processes := make([]*processtest.Process, len(nodes))
	for i, n := range nodes {
		processes[i] = n.Process
		s.signal(n, syscall.SIGTERM)
		n.unclean = false
		n.Process = nil
	}
	for i, p := range processes {
		s.expect(nodes[i].Name+" ends after SIGTERM", stopMax, func() error {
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
		if n.Process == nil || !n.Process.Ended() {
			continue
		}
		log := s.logOf(n)
		log = log[max(len(log)-600, 0):]
		s.failf("%s ended by itself with %v: %s", n, n.Process.Err, log)
		n.Process = nil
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
	s.must(os.RemoveAll(n.Folder))
}
