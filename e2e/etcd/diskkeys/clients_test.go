//go:build e2e && linux

package diskkeys

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

type pair struct {
	key   string
	value []byte
}

// client sends one request at a time.
type client interface {
	// get fails for a missing key. The value is valid until the next call.
	get(key string) ([]byte, error)
	put(key string, value []byte) error
	// putAll is atomic.
	putAll(pairs []pair) error
}

// wire is a connection with its buffers. A client library would take more CPU time than the servers.
type wire struct {
	conn    net.Conn
	reader  *bufio.Reader
	request []byte
	reply   bytes.Buffer
}

func dial(b *testing.B, address string) *wire {
	conn, err := net.Dial("tcp", address)
	must(b, err)
	b.Cleanup(func() { _ = conn.Close() })
	return &wire{conn: conn, reader: bufio.NewReader(conn)}
}

func (w *wire) send() error {
	w.reply.Reset()
	if err := w.conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	_, err := w.conn.Write(w.request)
	return err
}

type varveClient struct {
	*wire
	batch []byte
}

func (c *varveClient) exchange(method, path string, body []byte) ([]byte, error) {
	c.request = fmt.Appendf(c.request[:0], "%s /kv/v1/bench%s HTTP/1.1\r\nHost: localhost\r\n", method, path)
	if body != nil {
		c.request = fmt.Appendf(c.request, "Content-Length: %d\r\n", len(body))
	}
	c.request = append(append(c.request, "\r\n"...), body...)
	if err := c.send(); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if _, err := c.reply.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s %s: status %d: %.300s", method, path, response.StatusCode, c.reply.Bytes())
	}
	return c.reply.Bytes(), nil
}

func (c *varveClient) get(key string) ([]byte, error) {
	return c.exchange(http.MethodGet, "/"+key, nil)
}

func (c *varveClient) put(key string, value []byte) error {
	_, err := c.exchange(http.MethodPut, "/"+key, value)
	return err
}

func (c *varveClient) putAll(pairs []pair) error {
	c.batch = append(c.batch[:0], `{"operations":[`...)
	for _, p := range pairs {
		switch *valueKind {
		case "objects":
			c.batch = fmt.Appendf(c.batch, `{"key": "%s", "value": %s, "op": "put"},`, p.key, p.value)
		case "quoted": // Go quotes printable ASCII as JSON does.
			c.batch = fmt.Appendf(c.batch, `{"key": "%s", "value": %q, "op": "put"},`, p.key, p.value)
		default:
			c.batch = fmt.Appendf(c.batch, `{"op":"put","key":"%s","value":"%s"},`, p.key, p.value)
		}
	}
	c.batch = append(bytes.TrimSuffix(c.batch, []byte(",")), "]}"...)
	_, err := c.exchange(http.MethodPost, "", c.batch)
	return err
}

type kvrocksClient struct{ *wire }

// exchange sends the request, and accepts OK or a string.
func (c kvrocksClient) exchange() ([]byte, error) {
	if err := c.send(); err != nil {
		return nil, err
	}
	line, err := c.reader.ReadString('\n')
	if err != nil || line == "+OK\r\n" {
		return nil, err
	}
	size, err := strconv.Atoi(strings.Trim(line, "$\r\n"))
	if err != nil || size < 0 {
		return nil, fmt.Errorf("%.60q: the reply is %q", c.request, line)
	}
	if _, err := io.CopyN(&c.reply, c.reader, int64(size+len("\r\n"))); err != nil {
		return nil, err
	}
	return c.reply.Bytes()[:size], nil
}

func (c kvrocksClient) get(key string) ([]byte, error) {
	c.request = fmt.Appendf(c.request[:0], "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key)
	return c.exchange()
}

func (c kvrocksClient) put(key string, value []byte) error { return c.set("SET", pair{key, value}) }

func (c kvrocksClient) putAll(pairs []pair) error { return c.set("MSET", pairs...) }

func (c kvrocksClient) set(command string, pairs ...pair) error {
	c.request = fmt.Appendf(c.request[:0], "*%d\r\n$%d\r\n%s\r\n", 1+2*len(pairs), len(command), command)
	for _, p := range pairs {
		c.request = fmt.Appendf(c.request, "$%d\r\n%s\r\n$%d\r\n%s\r\n", len(p.key), p.key, len(p.value), p.value)
	}
	_, err := c.exchange()
	return err
}

type etcdClient struct{ kv clientv3.KV }

func (c etcdClient) exchange(op clientv3.Op) (clientv3.OpResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return c.kv.Do(ctx, op)
}

func (c etcdClient) get(key string) ([]byte, error) {
	response, err := c.exchange(clientv3.OpGet(key))
	if err != nil {
		return nil, err
	}
	if len(response.Get().Kvs) == 0 {
		return nil, fmt.Errorf("%s is missing", key)
	}
	return response.Get().Kvs[0].Value, nil
}

func (c etcdClient) put(key string, value []byte) error {
	_, err := c.exchange(clientv3.OpPut(key, string(value)))
	return err
}

func (c etcdClient) putAll(pairs []pair) error {
	puts := make([]clientv3.Op, len(pairs))
	for i, p := range pairs {
		puts[i] = clientv3.OpPut(p.key, string(p.value))
	}
	_, err := c.exchange(clientv3.OpTxn(nil, puts, nil))
	return err
}
