package server

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/server/config"
)

// Nodes of the last release rely on what these lists hold. A change may add to them.

func compareWithList(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || string(want) != got {
		t.Errorf("%s differs (%v). Nodes now have:\n%s", path, err, got)
	}
}

func TestMethodsOfCalls(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startCluster(t, func(_ string, c *config.Config, _ *Options) {
		c.Cluster.Region.Name = "eu"
		c.Cluster.Region.Listen = "127.0.0.1:0"
		c.Cluster.Region.SecretFile = secret
		c.Redis.ClusterListen = "127.0.0.1:0"
	}).nodes[0]
	n.answered(201, "PUT", "/kv/v1/s/k", "v")
	calls := n.Member().Shards().Server
	n.stop() // Jobs add methods too.
	var lines []string
	for name, m := range reflect.ValueOf(calls).Elem().FieldByName("methods").Seq2() {
		line := name.String() + []string{"", " at-leader", " at-leader-of-keys"}[m.FieldByName("At").Uint()]
		if m.FieldByName("Versioned").Bool() {
			line += " versioned"
		}
		if m.FieldByName("Limit").Int() > 0 {
			line += " limited"
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	compareWithList(t, "calls.txt", strings.Join(lines, ""))
}

// compareHeaders sends a request along each way to another node, and lists the headers that arrive there.
func (k *kindsOfNodes) compareHeaders(t *testing.T) {
	const sent = "Accept: */*\r\nCookie: a=1\r\nX-Unknown: 1\r\nVarve-Slots: 1\r\n" +
		remotewrite.HeaderImport + ": 1\r\n" + forward.HeaderForwardedBy + ": other\r\n"
	var list strings.Builder
	for _, c := range []struct {
		way, from, request, token string
		size                      int
	}{
		{"to the leader", "follower", "PUT /kv/v1/s/small", "write", 1},
		{"an upload to the leader", "follower", "PUT /kv/v1/s/large", "write", 5 << 20},
		{"a read of a topic", "follower", "GET /kv/topics/t/messages", "read", 0},
		{"to a sound replica", "follower", "GET /api/v1/views", "team", 0},
		{"to the leader of another shard", "other shard", "PUT /kv/v1/s/small", "write", 1},
		{"to a replica of another shard", "other shard", "GET /kv/v1/s/small", "read", 0},
	} {
		text := fmt.Sprintf("%s HTTP/1.1\r\nHost: varve\r\nUser-Agent: %s\r\nAuthorization: Bearer %s\r\n%sContent-Length: %d\r\n\r\n%s",
			c.request, c.way, tokenOf(c.token), sent, c.size, strings.Repeat("v", c.size))
		status := sendRaw(t, k.nodes[c.from], text)
		seen := k.of(c.way)
		if len(seen) < 2 {
			t.Fatalf("%s: no other node saw the request, which got %d", c.way, status)
		}
		fmt.Fprintf(&list, "# %s\n%s", c.way, strings.Join(slices.Sorted(slices.Values(seen[1].headers)), ""))
	}
	compareWithList(t, "passed.txt", regexp.MustCompile(`127\.[\d.]+:\d+`).ReplaceAllString(list.String(), "ADDRESS"))
}
