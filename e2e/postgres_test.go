//go:build e2e

package e2e

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

// postgres is a PostgreSQL server with one connection. Its client speaks just enough of the
// protocol (https://www.postgresql.org/docs/current/protocol.html) to cost as little as those
// of Varve's doors.
type postgres struct {
	t   testing.TB
	pid int
	out net.Conn
	in  *bufio.Reader
}

// startPostgres starts Debian's server with its durable defaults, and a cache of 512 MiB.
func startPostgres(t testing.TB) *postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(found) == 0 {
		t.Skip("install Debian's package postgresql")
	}
	folder, err := os.MkdirTemp("", "postgres-") // others cannot enter that of a test
	mustWork(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	attributes := &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	if os.Getuid() == 0 { // it refuses to run as root
		account, err := user.Lookup("postgres")
		mustWork(t, err)
		uid, _ := strconv.Atoi(account.Uid)
		gid, _ := strconv.Atoi(account.Gid)
		mustWork(t, os.Chown(folder, uid, gid))
		attributes.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(found[len(found)-1], name), append(args, "-D", folder)...)
		cmd.SysProcAttr, cmd.Dir = attributes, folder
		return cmd
	}
	if out, err := command("initdb", "--auth=trust", "--username=postgres", "--locale=C", "--encoding=UTF8", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	address := processtest.FreeAddress(t)
	host, port, _ := net.SplitHostPort(address)
	server := command("postgres", "-h", host, "-p", port, "-k", folder, "-c", "shared_buffers=512MB")
	mustWork(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGQUIT)
		_ = server.Wait()
	})
	p := &postgres{t: t, pid: server.Process.Pid}
	wait(t, "PostgreSQL takes connections", func() bool { return p.connect(address) })
	t.Cleanup(func() { _ = p.out.Close() })
	return p
}

func mustWork(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *postgres) connect(address string) bool {
	var err error
	if p.out, err = net.Dial("tcp", address); err != nil {
		return false
	}
	p.in = bufio.NewReaderSize(p.out, 64<<10)
	_, _ = p.out.Write(postgresMessage(0, "\x00\x03\x00\x00user\x00postgres\x00\x00")[1:])
	if first, _ := p.in.Peek(1); string(first) != "R" { // it is still starting
		_ = p.out.Close()
		return false
	}
	p.exchange(nil)
	return true
}

func postgresMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(body))), body...)
}

// exchange sends messages, reads until the server is ready again, and counts the rows.
func (p *postgres) exchange(messages []byte) (rows int) {
	_, err := p.out.Write(messages)
	mustWork(p.t, err)
	var header [5]byte
	var body []byte
	for header[0] != 'Z' {
		if _, err = io.ReadFull(p.in, header[:]); err == nil {
			size := int(binary.BigEndian.Uint32(header[1:])) - 4
			body = slices.Grow(body[:0], size)[:size]
			_, err = io.ReadFull(p.in, body)
		}
		if err != nil || header[0] == 'E' {
			p.t.Fatalf("PostgreSQL: %v %q", err, body)
		}
		if header[0] == 'D' {
			rows++
		}
	}
	return rows
}

func (p *postgres) run(sql string) { p.exchange(postgresMessage('Q', sql+"\x00")) }

// copyMessages returns a COPY with its data.
func copyMessages(sql string, data []byte) []byte {
	messages := postgresMessage('Q', sql+"\x00")
	for piece := range slices.Chunk(data, 64<<10) {
		messages = append(messages, postgresMessage('d', string(piece))...)
	}
	return append(messages, postgresMessage('c', "")...)
}

// executeMessages returns one run of a prepared statement with one parameter.
func executeMessages(statement, parameter string) []byte {
	length := binary.BigEndian.AppendUint32(nil, uint32(len(parameter)))
	bind := "\x00" + statement + "\x00\x00\x00\x00\x01" + string(length) + parameter + "\x00\x00"
	return slices.Concat(postgresMessage('B', bind), postgresMessage('E', "\x00\x00\x00\x00\x00"), postgresMessage('S', ""))
}
