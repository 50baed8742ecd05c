package shardtest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

const readerToken, writerToken = "the-reader-has-a-long-token", "the-writer-has-a-long-token"

// listen sends a request to a port of a node. Its result returns what has come until the connection has ended.
func (f *fleet) listen(i int, port, request string) func() (string, error) {
	conn, err := f.client.Transport.(*http.Transport).DialContext(f.t.Context(), "tcp", net.JoinHostPort(f.nodes[i].address, port))
	f.must(err)
	_, err = io.WriteString(conn, request)
	f.must(err)
	var reading sync.WaitGroup
	var reply []byte
	reading.Go(func() { reply, err = io.ReadAll(conn) })
	return func() (string, error) {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(5 * time.Second)) // It fails on a connection that has ended.
		reading.Wait()
		return string(reply), err
	}
}

// waitEverywhere has the reader wait in every way at each node. The result checks that all requests end without data.
func (f *fleet) waitEverywhere(nodes ...int) (wantEnded func()) {
	waiting := map[string]func() (string, error){}
	const head = "GET %s HTTP/1.1\r\nHost: n\r\nConnection: close\r\nAuthorization: Bearer " + readerToken + "\r\n%s\r\n"
	const events = "Accept: text/event-stream\r\n"
	for _, i := range nodes {
		for path, headers := range map[string]string{
			"/kv/watch/app": events, "/kv/docs/c/_watch": events, "/kv/topics/t/messages": events,
			"/kv/topics/t/messages?wait=50s": "", fmt.Sprintf("/kv/topics/t/groups/g%d/messages?wait=50s", i): "",
		} {
			waiting[fmt.Sprint(i, path)] = f.listen(i, "7480", fmt.Sprintf(head, path, headers))
		}
		for _, command := range []string{"SUBSCRIBE news", "BLPOP list 0"} {
			waiting[fmt.Sprint(i, command)] = f.listen(i, "6379", "AUTH "+readerToken+"\r\n"+command+"\r\n")
		}
	}
	time.Sleep(300 * time.Millisecond)
	return func() {
		f.t.Helper()
		for name, end := range waiting {
			reply, err := end()
			refused := strings.Contains(reply, "403 Forbidden") && strings.Contains(name, "wait=") || strings.Contains(reply, "event: error")
			if err != nil || strings.Contains(reply, "secret") || !strings.HasPrefix(reply, "+OK") && !refused {
				f.t.Errorf("%s: %q, %v", name, reply, err)
			}
		}
	}
}

func TestAWithdrawnRightEndsWaitingRequestsAtEachKindOfNode(t *testing.T) {
	web := filepath.Join(t.TempDir(), "web.yml")
	grant := func(scopes string) {
		const text = "tokens:\n- {name: reader, token_file: reader, scopes: [%s, keys]}\n" +
			"- {name: writer, token_file: writer, scopes: [read, write, admin]}\n"
		for name, content := range map[string]string{"reader": readerToken, "writer": writerToken, "web.yml": fmt.Sprintf(text, scopes)} {
			if err := os.WriteFile(filepath.Join(filepath.Dir(web), name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.WriteFile(web, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := layout{shards: []int{2, 1}, flags: []string{"--web.config.file=" + web}, flagsOf: map[int][]string{}}
	for i := 1; i <= 3; i++ {
		l.flagsOf[i] = []string{fmt.Sprintf("--redis.listen=127.0.0.%d:6379", i)}
	}
	withFleet(t, l, func(f *fleet) {
		reload := func(scopes string) {
			grant(scopes)
			for i := 1; i <= 3; i++ {
				f.must(f.server(i).Reload())
			}
		}
		write := func(method, path, body string) {
			f.demand(1, method, path, body, "Authorization", "Bearer "+writerToken)
		}
		reload("read, write")
		write(http.MethodPut, "/kv/spaces/app", `{"watch":true}`)
		write(http.MethodPut, "/kv/docs/c", "")
		for i := 1; i <= 3; i++ {
			write(http.MethodPut, fmt.Sprint("/kv/topics/t/groups/g", i), "")
		}
		wantEnded := f.waitEverywhere(1, 2, 3)
		reload("write")
		redis := f.listen(1, "6379", "AUTH "+writerToken+"\r\nPUBLISH news secret\r\nRPUSH list secret secret secret\r\nQUIT\r\n")
		write(http.MethodPut, "/kv/v1/app/k", "secret")
		write(http.MethodPost, "/kv/docs/c", `{"a":"secret"}`)
		write(http.MethodPost, "/kv/topics/t/batch", `{"messages":[{"data":"secret"}]}`)
		reply, err := redis()
		f.contains("the writer", fmt.Sprint(reply, err), ":0\r\n:3\r\n")
		wantEnded()

		// Without a reload and without data, the requests end within 5 s.
		reload("read, write")
		write(http.MethodDelete, "/kv/topics/t", "")
		for i := 1; i <= 3; i++ {
			write(http.MethodPut, fmt.Sprint("/kv/topics/t/groups/g", i), "")
		}
		f.talk(1, "6379", []byte("AUTH "+writerToken+"\r\nDEL list\r\n"))
		wantEnded = f.waitEverywhere(1, 2, 3)
		grant("write")
		wantEnded()
	})
}
