//go:build linux

package processtest

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// patience is how long a test waits for what a loaded machine may do slowly.
const patience = 2 * time.Minute

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}

// Node is a server whose folder and addresses outlast its processes. A test may change them while it is stopped.
type Node struct {
	*Process // the last one; nil before the first start

	Name, Binary, Folder string
	HTTP, Between        string // the addresses for clients and for other nodes
	Flags                []string
	Cluster              *Cluster // nil: it is a single node

	t testing.TB
}

// NewNode prepares a single node of the binary under test.
func NewNode(t testing.TB, flags ...string) *Node {
	t.Helper()
	folder := filepath.Join(t.TempDir(), "data")
	return &Node{t: t, Name: "the server", Binary: Binary(t), Folder: folder, HTTP: FreeAddress(t), Flags: slices.Clone(flags)}
}

// Listen gives a free address to a flag such as --redis.listen, and returns the address.
func (n *Node) Listen(flag string) string {
	address := FreeAddress(n.t)
	n.Flags = append(n.Flags, flag+"="+address)
	return address
}

// Arguments returns the command line. The node's own flags come last, so they override the defaults.
func (n *Node) Arguments(defaults ...string) []string {
	line := []string{"serve", "--storage.path=" + n.Folder, "--http.listen=" + n.HTTP}
	if n.Cluster != nil {
		line = append(line, n.Cluster.flagsOf(n)...)
	}
	return slices.Concat(line, defaults, n.Flags)
}

// Start starts a process with Arguments, and does not wait for it.
func (n *Node) Start(defaults ...string) {
	n.t.Helper()
	n.Process = Start(n.t, n.Binary, n.Arguments(defaults...)...)
}

// URL returns the root of the node's HTTP API.
func (n *Node) URL() string { return "http://" + n.HTTP }

// Do sends one request, with headers as names and values in turn. Without a response it returns the status 0 and the error.
func (n *Node) Do(method, path, body string, headers ...string) (status int, reply string) {
	request, err := http.NewRequest(method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	for header := range slices.Chunk(headers, 2) {
		request.Header.Set(header[0], header[1])
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// Insist repeats a request until it succeeds with a text in its reply. The node must keep running.
func (n *Node) Insist(method, path, body, want string) {
	n.t.Helper()
	var status int
	var reply string
	if !Eventually(func() bool {
		if n.Ended() {
			n.t.Fatalf("%s has ended: %v", n.Name, n.Err)
		}
		status, reply = n.Do(method, path, body)
		return status/100 == 2 && strings.Contains(reply, want)
	}) {
		n.t.Fatalf("%s %s at %s: got %d %.600s, want %q", method, path, n.Name, status, reply, want)
	}
}

// AwaitReady waits until the node says that it is ready.
func (n *Node) AwaitReady() {
	n.t.Helper()
	n.Insist(http.MethodGet, "/-/ready", "", "")
}

// Await fails the test unless done reports true in the end.
func Await(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !Eventually(done) {
		t.Fatalf("waited %v in vain until %s", patience, what)
	}
}

// Eventually polls until done reports true. It returns false after two minutes.
func Eventually(done func() bool) bool {
	for end := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// File returns the path of a temporary file with a text, such as a secret.
func File(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// helps has the output of serve --help by binary.
var helps sync.Map

// Knows reports whether the node's binary has a flag.
func (n *Node) Knows(flag string) bool {
	help, asked := helps.Load(n.Binary)
	if !asked {
		output, err := Command(n.t.Context(), n.Binary, "serve", "--help").CombinedOutput()
		if err != nil {
			n.t.Fatalf("%s serve --help: %v\n%s", n.Binary, err, output)
		}
		help, _ = helps.LoadOrStore(n.Binary, string(output))
	}
	return strings.Contains(help.(string), flag)
}
