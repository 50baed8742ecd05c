//go:build e2e

package redis

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/resp/resptest"
)

const patience = 2 * time.Minute

func number(t testing.TB, variable string, otherwise int) int {
	t.Helper()
	if os.Getenv(variable) == "" {
		return otherwise
	}
	n, err := strconv.Atoi(os.Getenv(variable))
	if err != nil || n < 1 {
		t.Fatalf("%s must be a whole number above 0", variable)
	}
	return n
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %s in vain until %s", patience, what)
		}
	}
}

// process runs in programs/ until it ends or the test does.
type process struct {
	*exec.Cmd
	t     testing.TB
	log   string
	ended chan struct{}
}

func spawn(t testing.TB, environment []string, command ...string) *process {
	t.Helper()
	p := &process{exec.Command(command[0], command[1:]...), t, filepath.Join(t.TempDir(), "log"), make(chan struct{})}
	log, err := os.Create(p.log)
	check(t, err)
	defer log.Close()
	// The server would take the variables of the tests for settings.
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VARVE_") })
	p.Dir, p.Env, p.Stdout, p.Stderr = "programs", append(inherited, environment...), log, log
	check(t, p.Start())
	go func() {
		_ = p.Wait() // ProcessState has the outcome
		close(p.ended)
	}()
	t.Cleanup(func() {
		if p.stop(syscall.SIGKILL); t.Failed() {
			output := p.output()
			t.Logf("%.40q wrote:\n%s", command, output[max(0, len(output)-1500):])
		}
	})
	return p
}

func (p *process) output() string {
	text, err := os.ReadFile(p.log)
	check(p.t, err)
	return string(text)
}

func (p *process) mustRun() {
	select {
	case <-p.ended:
		p.t.Fatalf("%q ended early: %s", p.Args, p.ProcessState)
	default:
	}
}

func (p *process) stop(signal syscall.Signal) {
	_ = p.Process.Signal(signal) // it may have ended
	<-p.ended
}

// succeed waits for the process and returns its output.
func (p *process) succeed() string {
	p.t.Helper()
	defer time.AfterFunc(3*patience, func() { p.stop(syscall.SIGKILL) }).Stop()
	if <-p.ended; !p.ProcessState.Success() {
		p.t.Fatalf("%q: %s", p.Args, p.ProcessState)
	}
	return p.output()
}

func varveBinary(t testing.TB) string {
	if binary := os.Getenv("VARVE_BINARY"); binary != "" {
		return binary
	}
	return build(t, "../../..", "./cmd/varve")
}

func build(t testing.TB, module string, arguments ...string) string {
	binary := filepath.Join(t.TempDir(), "program")
	command := []string{"go", "build", "-C", module, "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", binary}
	spawn(t, []string{"CGO_ENABLED=0"}, append(command, arguments...)...).succeed()
	return binary
}

// server is Varve or Redis.
type server struct {
	*process
	port, httpPort string
}

func freePort(t testing.TB) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
}

func startVarve(t testing.TB, binary string, flags ...string) *server {
	s := &server{port: freePort(t), httpPort: freePort(t)}
	return s.start(t, append([]string{
		binary, "serve", "--storage.path=" + t.TempDir(), "--http.listen=127.0.0.1:" + s.httpPort,
		"--self-scrape.interval=0s", "--redis.listen=" + s.address(),
	}, flags...))
}

func startRedis(t testing.TB, flags ...string) *server {
	s := &server{port: freePort(t)}
	return s.start(t, append([]string{"redis-server", "--bind", "127.0.0.1", "--port", s.port, "--dir", t.TempDir(), "--save", ""}, flags...))
}

func (s *server) start(t testing.TB, command []string) *server {
	s.process = spawn(t, nil, command...)
	await(t, "the server listens", func() bool {
		s.mustRun()
		conn, err := net.Dial("tcp", s.address())
		return err == nil && conn.Close() == nil
	})
	await(t, "the server answers", func() bool {
		c := s.dial()
		defer c.Close()
		return c.Do("PING") == "+PONG"
	})
	return s
}

func (s *server) killAndRestart() {
	s.stop(syscall.SIGKILL)
	s.start(s.t, s.Args)
}

func (s *server) address() string      { return "127.0.0.1:" + s.port }
func (s *server) dial() *resptest.Conn { return resptest.Dial(s.t, s.address()) }

func (s *server) environment() []string {
	return []string{"REDIS_URL=redis://" + s.address(), "PYTHONDONTWRITEBYTECODE=1", "C_FORCE_ROOT=1"}
}
