package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func session(t *testing.T, c *clientv3.Client, ttl int) *concurrency.Session {
	s, err := concurrency.NewSession(c, concurrency.WithTTL(ttl))
	must(t, err)
	return s
}

// recipes runs the client's own locks, elections and transactions, with a client for each node.
func recipes(t *testing.T, nodes ...*server) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var holders, entered atomic.Int64
	var workers sync.WaitGroup
	for i := range 6 {
		c := connect(t, nodes[i%len(nodes)])
		s := session(t, c, 60)
		mutex, election := concurrency.NewMutex(s, "/mutex"), concurrency.NewElection(s, "/election")
		workers.Go(func() {
			for range 5 {
				err := mutex.Lock(ctx)
				if holders.Add(1) != 1 {
					t.Error("two clients hold the mutex")
				}
				entered.Add(1)
				time.Sleep(time.Millisecond)
				holders.Add(-1)
				if err = errors.Join(err, mutex.Unlock(ctx), increment(c), lead(ctx, election, strconv.Itoa(i))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	workers.Wait()
	got, err := connect(t, nodes...).Get(ctx, "/counter")
	if must(t, err); string(got.Kvs[0].GetValue()) != "30" || entered.Load() != 30 {
		t.Fatalf("the counter is %s after %d turns", got.Kvs[0].GetValue(), entered.Load())
	}
}

func increment(c *clientv3.Client) error {
	_, err := concurrency.NewSTM(c, func(stm concurrency.STM) error {
		n, _ := strconv.Atoi(stm.Get("/counter")) // it is empty at first
		stm.Put("/counter", strconv.Itoa(n+1))
		return nil
	})
	return err
}

func lead(ctx context.Context, election *concurrency.Election, name string) error {
	if err := election.Campaign(ctx, name); err != nil {
		return err
	}
	leader, err := election.Leader(ctx)
	if err == nil && string(leader.Kvs[0].GetValue()) != name {
		err = fmt.Errorf("%s was elected, and %s leads", name, leader.Kvs[0].GetValue())
	}
	return errors.Join(err, election.Resign(ctx))
}

func TestRecipesOnOneNode(t *testing.T) {
	t.Parallel()
	recipes(t, startVarve(t))
}

func TestLockOfDeadClientPassesOnAfterRestart(t *testing.T) {
	t.Parallel()
	varve := startVarve(t)
	dead := connect(t, varve)
	must(t, concurrency.NewMutex(session(t, dead, 3), "/lock").Lock(t.Context()))
	varve.stop(syscall.SIGKILL)
	_ = dead.Close() // it reports its own cancellation
	restarted := time.Now()
	heir := connect(t, varve.start().awaitPort())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, concurrency.NewMutex(session(t, heir, 60), "/lock").Lock(ctx))
	if waited := time.Since(restarted); waited < 3*time.Second {
		t.Fatalf("the lock passed on %s after the restart", waited)
	}
	<-heir.Watch(ctx, "open", clientv3.WithCreatedNotify())
	if !varve.stop(syscall.SIGTERM) {
		t.Fatal("the node does not stop well with open streams")
	}
}

func TestUsersOverTLS(t *testing.T) {
	t.Parallel()
	web, trust := webConfiguration(t)
	varve := startVarve(t, "--web.config.file", web)
	as := func(name string) *clientv3.Client {
		return connectWith(t, clientv3.Config{TLS: trust, Username: name, Password: name + "-secret-of-enough-length"}, varve)
	}
	operator, reader := as("operator"), as("reader")
	watch := reader.Watch(t.Context(), "k", clientv3.WithRev(1))
	_, err := operator.Put(t.Context(), "k", "v")
	must(t, err)
	if got := <-watch; len(got.Events) != 1 {
		t.Fatalf("the reader's watch gives %+v", got)
	}
	if _, err := reader.Put(t.Context(), "k", "w"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("the reader's put: %v", err)
	}
	if _, err := connectWith(t, clientv3.Config{TLS: trust}, varve).Get(t.Context(), "k"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Fatalf("a get without a user: %v", err)
	}
	for _, name := range []string{"stranger", "tenant"} {
		if _, err := operator.Authenticate(t.Context(), name, name+"-secret-of-enough-length"); !errors.Is(err, rpctypes.ErrAuthFailed) {
			t.Fatalf("login as %s: %v", name, err)
		}
	}
	members := post(t, trust, "https://"+varve.address+"/v3/cluster/member/list")
	if !strings.Contains(members, `"clientURLs":["https://`+varve.address+`"]`) {
		t.Fatalf("the gateway lists %s", members)
	}
}

func TestEtcdctl(t *testing.T) {
	t.Parallel()
	etcdctl, varve := program(t, "etcdctl"), startVarve(t)
	run := func(input string, arguments ...string) string {
		cmd := exec.CommandContext(t.Context(), etcdctl, append([]string{"--endpoints", varve.address, "--command-timeout=60s", "--dial-timeout=60s"}, arguments...)...)
		cmd.Env, cmd.Stdin = []string{"ETCDCTL_API=3", "PATH=/usr/bin:/bin"}, strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("etcdctl %s: %v\n%s", arguments, err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	var lease struct{ ID int64 }
	must(t, json.Unmarshal([]byte(run("", "lease", "grant", "600", "-w", "json")), &lease))
	id := strconv.FormatInt(lease.ID, 16)
	for _, step := range [][3]string{
		{"put /a 1", "OK"},
		{"put /b 2 --lease " + id, "OK"},
		{"get / --prefix --order DESCEND", "/b 2 /a 1"},
		{"txn", "SUCCESS OK", "value(\"/a\") = \"1\"\n\nput /a 3\n\n\n"},
		{"get /a --rev 2", "/a 1"},
		{"lease keep-alive --once " + id, "TTL(600)"},
		{"lease timetolive --keys " + id, "attached keys([/b])"},
		{"lease list", "found 1 leases"},
		{"lease revoke " + id, "revoked"},
		{"del / --prefix --prev-kv", "1 /a 3"},
		{"lock /job echo inside", "inside"},
		{"compaction 3", "compacted revision 3"},
		{"member list", "http://" + varve.address},
		{"endpoint status --cluster", "3.6.0"},
		{"endpoint health", "is healthy"},
		{"defrag", "Finished"},
	} {
		if got := run(step[2], strings.Fields(step[0])...); !strings.Contains(got, step[1]) {
			t.Errorf("etcdctl %s prints %q, want %q", step[0], got, step[1])
		}
	}
}

func TestEtcdctlElect(t *testing.T) {
	t.Parallel()
	etcdctl, varve := program(t, "etcdctl"), startVarve(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	elect := func(argument string) (*exec.Cmd, func(string)) {
		cmd := exec.CommandContext(ctx, etcdctl, "--endpoints", varve.address, "--dial-timeout=60s", "elect", "jobs", argument)
		cmd.Env = []string{"ETCDCTL_API=3"}
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // ctx has killed it
		return cmd, func(want string) {
			var key, got string
			if _, err := fmt.Fscan(out, &key, &got); got != want {
				t.Fatalf("etcdctl elect jobs %s prints %q, want %q: %v", argument, got, want, err)
			}
		}
	}
	blue, bluePrints := elect("blue")
	bluePrints("blue")
	_, observerPrints := elect("--listen")
	observerPrints("blue")
	_, greenPrints := elect("green")
	must(t, blue.Process.Signal(os.Interrupt))
	greenPrints("green")
	observerPrints("green")
}
