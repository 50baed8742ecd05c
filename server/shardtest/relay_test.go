package shardtest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"golang.org/x/crypto/bcrypt"

	"github.com/varve-db/varve/cluster/placement"
)

// TestRoutesRunWhereTheListSays walks testdata/routes.txt at a node of shard 2.
func TestRoutesRunWhereTheListSays(t *testing.T) {
	list, err := os.ReadFile("../testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	segments := regexp.MustCompile(`\{\w+\}|\*`)
	walk := func(reach string, visit func(method, path string)) {
		var all sync.WaitGroup
		defer all.Wait()
		for line := range strings.Lines(string(list)) {
			fields := strings.Fields(line)
			if strings.HasSuffix(strings.TrimSpace(line), "|| "+reach) && !strings.Contains(fields[0], "/-/") {
				method, _, _ := strings.Cut(fields[1], ",")
				all.Go(func() { visit(method, segments.ReplaceAllString(fields[0], "x")) })
			}
		}
	}
	withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--rules.enable-api"}}, func(f *fleet) {
		f.share(false)
		f.stop(1)
		var mu sync.Mutex
		relayed := 0
		for _, reach := range []string{"shard 1", "where the keys lie"} {
			walk(reach, func(method, path string) {
				f.contains(method+" "+path, f.ask(2, method, path, ""), "503 ", "shard 1")
				mu.Lock()
				defer mu.Unlock()
				relayed++
			})
		}
		if relayed < 60 {
			f.t.Errorf("only %d routes were walked", relayed)
		}
		walk("this node", func(method, path string) {
			if r := f.ask(2, method, path, ""); r.code == 0 || strings.Contains(r.body, "shard 1") && r.code/100 == 5 {
				f.t.Errorf("%s %s needs shard 1: %v", method, path, r)
			}
		})
		f.contains("a flush", f.demand(2, http.MethodPost, "/api/v1/admin/tsdb/flush", "").header, "only the node n2", "shard 2")
	})
}

//test:raced
func TestKeysAndRulesLieOnShard1(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}, flags: []string{"--rules.enable-api"}}, func(f *fleet) {
		const group = "name: g\nrules: [{record: r, expr: vector(1)}]"
		f.demand(4, http.MethodPost, "/config/v1/rules/ns", group, "X-Scope-OrgID", "team")
		f.contains("a rule group", f.get(2, "/config/v1/rules/ns/g", "X-Scope-OrgID", "team"), "200 ", "vector(1)")
		f.contains("that of another tenant", f.get(4, "/config/v1/rules/ns/g"), "404 ")
		f.demand(4, http.MethodPut, "/kv/docs/users/1", `{"name":"Ann"}`)
		f.contains("a document", f.get(3, "/kv/docs/users/1"), "Ann")

		f.demand(4, http.MethodPut, "/kv/spaces/config", `{"watch":true}`)
		events, err := f.client.Get("http://127.0.0.4:7480/kv/watch/config")
		f.must(err)
		defer events.Body.Close()
		f.demand(4, http.MethodPut, "/kv/v1/config/a%2Fb", "one")
		for lines := bufio.NewScanner(events.Body); !strings.Contains(lines.Text(), "a/b"); {
			if !lines.Scan() {
				f.t.Fatalf("the watch has ended: %v", lines.Err())
			}
		}
		got := f.get(4, "/kv/v1/config/a%2Fb")
		if want := f.get(1, "/kv/v1/config/a%2Fb"); got.String() != "200 one" || len(got.header) != len(want.header) {
			f.t.Errorf("a key: %v with %v, want %v", got, got.header, want.header)
		}
		f.contains("a condition", f.get(4, "/kv/v1/config/a%2Fb", "If-None-Match", got.header.Get("ETag")), "304 ")
		f.contains("its size", f.ask(4, http.MethodHead, "/kv/v1/config/a%2Fb", "").header.Get("Content-Length"), "3")

		f.demand(4, http.MethodPut, "/kv/topics/news", "")
		polled := make(chan response)
		go func() { polled <- f.get(4, "/kv/topics/news/messages?after=0&wait=20s") }()
		time.Sleep(time.Second)
		f.demand(4, http.MethodPost, "/kv/topics/news/messages", "hello")
		f.contains("a long poll", <-polled, "200 ", "hello")

		f.streamsLargeValue(4)
		f.demand(4, http.MethodPut, "/kv/spaces/small", `{"value_max":"1KiB"}`)
		tooLarge := fmt.Appendf(nil, "PUT /kv/v1/small/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", 4<<20, make([]byte, 4<<20))
		for range 5 {
			f.contains("an early refusal", f.talk(4, "7480", tooLarge), "HTTP/1.1 413 ", "more than 1024 bytes")
		}
		f.kill(f.leader(placement.First))
		f.await("the next leader", func() bool { return f.ask(4, http.MethodPut, "/kv/v1/config/c", "two").code/100 == 2 })
		f.contains("the key", f.get(4, "/kv/v1/config/a%2Fb"), "200 one")

		// A stop waits neither for a stream nor for a long poll.
		events, err = f.client.Get("http://127.0.0.4:7480/kv/watch/config")
		f.must(err)
		defer events.Body.Close()
		go func() { polled <- f.get(4, "/kv/topics/news/messages?wait=50s") }()
		time.Sleep(time.Second)
		began := time.Now()
		f.stop(4)
		if r := <-polled; time.Since(began) > 10*time.Second || r.code == 0 {
			f.t.Errorf("the stop took %s, and the poll got %v", time.Since(began), r)
		}
	})
}

// streamsLargeValue sends a body of unknown size, whose end waits until the first shard has begun to store it.
func (f *fleet) streamsLargeValue(i int) {
	f.demand(i, http.MethodPut, "/kv/spaces/files", `{"value_max":"64MiB"}`)
	half := bytes.Repeat([]byte("0123456789abcdef"), 3<<15)
	body, sending := io.Pipe()
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodPut, "http://"+f.nodes[i].address+":7480/kv/v1/files/f", body)
	f.must(err)
	stored := make(chan error, 1)
	go func() {
		r, err := f.client.Do(request)
		if err == nil {
			err = r.Body.Close()
		}
		stored <- err
	}()
	_, err = sending.Write(half)
	f.must(err)
	leader := f.leader(placement.First)
	f.await("the upload at shard 1", func() bool { return strings.Contains(f.get(leader, "/metrics").body, "varve_blob_uploads 1") })
	_, err = sending.Write(half)
	f.must(err)
	f.must(sending.Close())
	f.must(<-stored)
	if r := f.get(i, "/kv/v1/files/f"); r.body != string(half)+string(half) {
		f.t.Errorf("a large value: %.200v", r)
	}
}

// talk sends bytes to a port of a node, and returns what has come a second later.
func (f *fleet) talk(i int, port string, request []byte) string {
	f.t.Helper()
	conn, err := f.client.Transport.(*http.Transport).DialContext(f.t.Context(), "tcp", net.JoinHostPort(f.nodes[i].address, port))
	f.must(err)
	defer conn.Close()
	f.must(conn.SetDeadline(time.Now().Add(time.Second)))
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { _, _ = conn.Write(request) }) // The node may respond before it has read all.
	reply, _ := io.ReadAll(conn)                      // the deadline ends it
	return string(reply)
}

// mongoMessage returns a command as an OP_MSG.
func (f *fleet) mongoMessage(command ...bson.E) []byte { return f.mongoMessageTo("shop", command...) }

func (f *fleet) mongoMessageTo(database string, command ...bson.E) (message []byte) {
	body, err := bson.Marshal(append(bson.D(command), bson.E{Key: "$db", Value: database}))
	f.must(err)
	for _, word := range []int{21 + len(body), 1, 0, 2013, 0} {
		message = binary.LittleEndian.AppendUint32(message, uint32(word))
	}
	return append(append(message, 0), body...)
}

func etcdRequest(path, token, body string) []byte {
	const head = "POST /v3/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s"
	return fmt.Appendf(nil, head, path, token, len(body), body)
}

func TestListenersOfAnotherShardServeTheKeysOfShard1(t *testing.T) {
	web := filepath.Join(t.TempDir(), "web.yml")
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err == nil {
		err = os.WriteFile(web, []byte("{}"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	l := layout{shards: []int{1, 1}, flags: []string{"--web.config.file=" + web}, flagsOf: map[int][]string{}}
	for i := 1; i <= 2; i++ {
		for _, flag := range []string{"--redis.listen=127.0.0.%d:6379", "--mongo.listen=127.0.0.%d:27017", "--etcd.listen=127.0.0.%d:2379"} {
			l.flagsOf[i] = append(l.flagsOf[i], fmt.Sprintf(flag, i))
		}
	}
	withFleet(t, l, func(f *fleet) {
		find := f.mongoMessage(bson.E{Key: "find", Value: "c"})
		f.talk(2, "27017", f.mongoMessage(bson.E{Key: "insert", Value: "c"}, bson.E{Key: "documents", Value: bson.A{bson.M{"k": "relayed"}}}))
		f.contains("MongoDB at shard 1", f.talk(1, "27017", find), "relayed")
		f.contains("MongoDB at shard 2", f.talk(2, "27017", find), "relayed")

		f.must(os.WriteFile(web, fmt.Appendf(nil, "basic_auth_users: {alice: %s}", hash), 0o600))
		f.must(errors.Join(f.server(1).Reload(), f.server(2).Reload()))
		f.contains("MongoDB without a login", f.talk(2, "27017", find), "Unauthorized")
		f.contains("HTTP without a login", f.ask(2, http.MethodPut, "/kv/v1/a/b", "v"), "401 ")
		f.demand(2, http.MethodPut, "/kv/v1/a/b", "v", "Authorization", "Basic YWxpY2U6c2VjcmV0")

		f.contains("Redis without a login", f.talk(2, "6379", []byte("GET k\r\n")), "NOAUTH")
		f.talk(2, "6379", []byte("AUTH alice secret\r\nSET k relayed\r\n"))
		const put = `{"key":"aw==","value":"cmVsYXllZA=="}`
		f.contains("etcd without a login", f.talk(2, "2379", etcdRequest("kv/put", "", put)), "user name is empty")
		_, token, _ := strings.Cut(f.talk(2, "2379", etcdRequest("auth/authenticate", "", `{"name":"alice","password":"secret"}`)), `"token":"`)
		token, _, _ = strings.Cut(token, `"`)
		f.talk(2, "2379", etcdRequest("kv/put", token, put))
		serializable := etcdRequest("kv/range", token, `{"key":"aw==","serializable":true}`)
		for i := 1; i <= 2; i++ {
			f.contains("Redis", f.talk(i, "6379", []byte("AUTH alice secret\r\nGET k\r\n")), "relayed")
			f.contains("etcd", f.talk(i, "2379", serializable), "cmVsYXllZA==")
		}

		f.stop(1)
		replies := f.talk(2, "6379", []byte("AUTH alice secret\r\nSET k here\r\n")) + f.talk(2, "2379", serializable)
		if replies != "" {
			f.t.Errorf("without shard 1: %q", replies)
		}
	})
}
