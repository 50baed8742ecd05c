package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// lines takes what a server writes while a test reads it.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// process is a varve serve on free ports, which keeps them from one start to the next.
type process struct {
	t            *testing.T
	folder       string
	http, others string
	log          lines
	stop         func()
}

func newProcess(t *testing.T) *process {
	return &process{t: t, folder: t.TempDir(), http: processtest.FreeAddress(t), others: processtest.FreeAddress(t)}
}

func (s *process) start(flags ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	args := append([]string{"serve", "--storage.path=" + s.folder, "--http.listen=" + s.http, "--self-scrape.interval=0s", "--web.enable-admin-api"}, flags...)
	p := program{args: args, stdout: &s.log, stderr: &s.log, readFile: os.ReadFile}
	ended := make(chan int, 1)
	go func() { ended <- p.run(ctx) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if code := <-ended; code != exitOK {
			s.t.Errorf("exit %d: %s", code, s.log.String())
		}
	})
	s.t.Cleanup(s.stop)
}

// says calls the program until it says what is wanted.
func (s *process) says(want string, args ...string) {
	s.t.Helper()
	var out, errs string
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
		if _, out, errs = ask(s.t, append(args, "--url="+s.http)...); strings.Contains(out+errs, want) {
			return
		}
	}
	s.t.Fatalf("varve %s does not say %q: %s%s\n%s", strings.Join(args, " "), want, out, errs, s.log.String())
}

// has waits until a metric has a value.
func (s *process) has(metric, value string) {
	s.t.Helper()
	text := ""
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
		answer, err := http.Get("http://" + s.http + "/api/v1/query?query=" + metric)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if text = string(body); err == nil && strings.Contains(text, `,"`+value+`"]`) {
			return
		}
	}
	s.t.Fatalf("%s is not %s: %s\n%s", metric, value, text, s.log.String())
}

func (s *process) write(line string) {
	s.t.Helper()
	for range 2400 {
		answer, err := http.Post("http://"+s.http+"/write", "text/plain", strings.NewReader(line))
		if err == nil {
			answer.Body.Close()
			if answer.StatusCode == http.StatusNoContent {
				return
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	s.t.Fatalf("not written: %s", s.log.String())
}

// TestLifeOfACluster founds one with data, puts an older store back into one of its nodes,
// removes that, and goes on with its copy alone.
func TestLifeOfACluster(t *testing.T) {
	one, two := newProcess(t), newProcess(t)
	one.start()
	one.write("before value=1")
	one.stop()

	join := "--cluster.join=" + one.others + "," + two.others
	startOne := func() { one.start(join, "--cluster.listen="+one.others, "--cluster.name=one") }
	startTwo := func() { two.start(join, "--cluster.listen="+two.others, "--cluster.name=two") }
	startTwo()
	two.says("two waits for responses from "+one.others, "cluster", "status")
	startOne()
	two.says("samples, keyspaces", "cluster", "status")
	two.write("during value=2")
	two.has("during_value", "2")

	store, saved := filepath.Join(two.folder, "store"), filepath.Join(t.TempDir(), "saved")
	two.stop()
	if err := os.CopyFS(saved, os.DirFS(store)); err != nil {
		t.Fatal(err)
	}
	startTwo()
	two.says("samples, keyspaces", "cluster", "status")
	two.stop()
	if err := os.RemoveAll(store); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(saved, store); err != nil {
		t.Fatal(err)
	}
	one.write("later value=3")
	startTwo()
	two.has("later_value", "3")
	if log := two.log.String(); !strings.Contains(log, "the node begins again") {
		t.Errorf("the node did not begin again: %s", log)
	}

	one.says("alive", "cluster", "remove", "two")
	one.says("no node of this name", "cluster", "remove", "three")
	two.stop()
	one.says("two is no member of the cluster any more\nonly one votes: an acknowledged write may be on its disk alone", "cluster", "remove", "two")
	one.stop()

	if code, _, errs := ask(t, "serve", "--storage.path="+two.folder, "--http.listen=127.0.0.1:0"); code != exitFailed || !strings.Contains(errs, "varve cluster reset --alone") {
		t.Errorf("a member served alone: exit %d, %s", code, errs)
	}
	reset := []string{"cluster", "reset", "--alone", "--storage.path=" + two.folder}
	if code, out, errs := ask(t, reset...); code != exitUsage || !strings.Contains(out, "its data was complete at") || !strings.Contains(errs, "--yes") {
		t.Errorf("reset without a yes: exit %d, %s%s", code, out, errs)
	}
	if code, out, errs := ask(t, append(reset, "--yes")...); code != exitOK || !strings.Contains(out, "retention.time=90d") {
		t.Fatalf("reset: exit %d, %s%s", code, out, errs)
	}
	for range 2 { // the second start finds nothing of the cluster
		two.start()
		for want, metric := range map[string]string{"1": "before_value", "2": "during_value", "3": "later_value"} {
			two.has(metric, want)
		}
		two.says("this node is alone", "cluster", "status")
		two.stop()
	}
	if code, _, errs := ask(t, append(reset, "--yes")...); code != exitFailed || !strings.Contains(errs, "is of a single node") {
		t.Errorf("reset of a single node's folder: exit %d, %s", code, errs)
	}
}

func TestClusterTable(t *testing.T) {
	answer := `{"status":"success","data":{"alone":false,"cluster":"c1","node":"n2","complete":true,"waiting":"",
		"transactions":[{"id":"0123456789abcdef","shard":1,"anchor":2,"seconds":70,"keys":1,"keyspaces":["a"]}],
		"groups":[{"name":"samples","leader":"","applied":5,"committed":9,"error":"disk on fire"},{"name":"keyspaces","leader":"n1"}],
		"nodes":[{"name":"n1","state":"up","role":"voter","leads":["keyspaces"],"http":"n1:7480","version":"1.2.3","lag":{"samples":0}},
			{"name":"n2","self":true,"state":"up","role":"voter","full":true,"lag":{"samples":4,"keyspaces":1}},
			{"name":"n3","state":"unknown","role":"learner","copying":true}],
		"copies":[{"keyspace":"one","id":"7a","state":"no policy","nodes":[{"node":"n5"}]},{"keyspace":"two","nodes":[{"node":"n5"},{"node":"n1"}]}]}}`
	method, path := "", ""
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			method, path = r.Method, r.URL.RequestURI()
			w.WriteHeader(http.StatusNoContent)
			return
		}
		fmt.Fprint(w, answer)
	}))
	defer s.Close()
	want := `warning: no policy names the copies of one on [n5]: declare it again with the id 7a, or drop them with DELETE /kv/repair/one
warning: transaction 01234567 has locked keys of ["a"] on shard 1 for 70 s, and waits for shard 2
cluster c1
no leader of samples: writes and up-to-date reads fail
n2 has stopped applying samples: disk on fire
n2 has reached its disk space reserve
NODE       STATE    ROLE     LEADS      LAG         HTTP     VERSION
n1         up       voter    keyspaces  none        n1:7480  1.2.3
n2 (this)  up       voter    -          4 entries   -        -
n3         unknown  learner  -          copies all  -        -
`
	if code, out, errs := ask(t, "cluster", "status", "--url="+s.URL); code != exitNotServing || out != want {
		t.Errorf("exit %d, %s\n%s", code, errs, out)
	}
	if code, out, errs := ask(t, "cluster", "remove", "a/b", "--url="+s.URL); code != exitOK || method != "DELETE" || path != "/api/v1/admin/cluster/nodes/a%2Fb" {
		t.Errorf("exit %d, %s%s, asked %s %s", code, out, errs, method, path)
	}
	if _, out, errs := ask(t, "cluster", "remove", "n4", "--keep-voters", "--url="+s.URL); !strings.HasSuffix(path, "n4?keep_voters=true") || !strings.Contains(out, "n1 and n2 vote: an acknowledged write is on 2 disks") {
		t.Errorf("%s%s, asked %s", out, errs, path)
	}
	if ask(t, "cluster", "remove", "n5", "--force", "--url="+s.URL); !strings.HasSuffix(path, "n5?force=true") {
		t.Errorf("a forced removal asks %s", path)
	}
	if code, _, errs := ask(t, "cluster", "stats"); code != exitUsage || !strings.Contains(errs, "restore, remove and reset") {
		t.Errorf("exit %d, %s", code, errs)
	}
}
