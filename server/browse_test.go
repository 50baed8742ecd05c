package server

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/server/config"
)

// browsed is one key at /kv/browse or /kv/etcd.
type browsed struct {
	n    *testNode
	path string

	Type, ETag, Expires, Next string
	Size                      int
	ContentType               string `json:"content_type"`
	Value                     []byte `json:"value64"`
	Elements                  []redisdb.Element
	Etcd                      struct{ Lease string }
}

func (n *testNode) browse(route, key string) browsed {
	return browsed{n: n, path: route + "?key=" + url.QueryEscape(key)}
}

func (b browsed) shown(from string) browsed {
	b.n.t.Helper()
	fresh := browsed{n: b.n, path: b.path}
	if a := b.n.get(b.path + "&from=" + from); a.code != 200 || json.Unmarshal([]byte(a.body), &fresh) != nil {
		b.n.t.Fatalf("%s: %d %.200s", b.path, a.code, a.body)
	}
	return fresh
}

// edit takes the names and values of fields in turn.
func (b browsed) edit(code int, op string, fields ...string) {
	b.n.t.Helper()
	request := map[string]string{"op": op}
	for pair := range slices.Chunk(fields, 2) {
		request[pair[0]] = pair[1]
		if strings.HasSuffix(pair[0], "64") {
			request[pair[0]] = base64.StdEncoding.EncodeToString([]byte(pair[1]))
		}
	}
	body, _ := json.Marshal(request)
	b.n.do("POST", b.path, string(body)).want(b.n.t, fmt.Sprintf("%s %.100s", b.path, body), code, "")
}

func withBrowsing(c *config.Config, o *Options) {
	withRedis(c, o)
	c.Etcd.Listen = "127.0.0.1:0"
}

func TestBrowserEditsOnlyWhatItHasShown(t *testing.T) {
	n := startFull(t, t.TempDir(), withBrowsing)
	n.do("PUT", "/kv/spaces/d", `{"ttl":"9h"}`).want(t, "declare", 201, "")
	n.do("PUT", "/kv/spaces/m", `{"engine":"memory","ttl":"9h"}`).want(t, "declare", 201, "")
	odd := []string{"..", "a/../b", "100%", "+ &", "\x00\n", "\xff<b>"}
	inAnHour := noon.Add(time.Hour).UTC().Format("2006-01-02T15:04:05.000Z")
	types := map[string]string{"/kv/browse/d": "text/html", "/kv/browse/m": "text/html", "/kv/browse/redis:0": "", "/kv/etcd": ""}
	for route, contentType := range types {
		for _, key := range odd {
			n.browse(route, key).edit(204, "create", "value64", key, "ttl", "1h", "content_type", contentType)
			n.get(n.browse(route, key).path+"&download=true").want(t, route, 200, key)
		}
		all, some := n.listKeys(route+"?limit=2"), n.listKeys(route+"?prefix=a/")
		if len(all) != len(odd) || fmt.Sprint(some) != "[a/../b]" {
			t.Errorf("%s lists %q and %q", route, all, some)
		}
		first := n.browse(route, "..").shown("")
		first.edit(412, "create", "value64", "again")
		first.edit(400, "set", "value64", "without a condition")
		first.edit(204, "set", "etag", first.ETag, "value64", "\xfe")
		first.edit(412, "set", "etag", first.ETag, "value64", "late")
		first.edit(412, "delete", "etag", first.ETag)
		second := first.shown("")
		if string(second.Value) != "\xfe" || second.Size != 1 || second.ContentType != contentType || second.Etcd != first.Etcd ||
			second.Expires != inAnHour && second.Etcd.Lease == "" {
			t.Errorf("%+v became %+v", first, second)
		}
		second.edit(204, "expire", "etag", second.ETag, "ttl", "never")
		second.edit(412, "expire", "etag", second.ETag, "ttl", "1s")
		second.edit(204, "set", "etag", second.shown("").ETag, "value64", "last")
		last := second.shown("")
		if last.Expires != "" || string(last.Value) != "last" || last.ContentType != contentType {
			t.Errorf("%+v", last)
		}
		last.edit(204, "delete", "etag", last.ETag)
		n.get(last.path).want(t, "a deleted key", 404, "")

		long := n.browse(route, "long")
		long.edit(204, "create", "value64", strings.Repeat("x", kvapi.ShownBytesMax+1))
		if long = long.shown(""); len(long.Value) != kvapi.ShownBytesMax || long.Size != kvapi.ShownBytesMax+1 {
			t.Errorf("%s shows %d of %d bytes", route, len(long.Value), long.Size)
		}
		long.edit(409, "set", "etag", long.ETag, "value64", string(long.Value))
	}
	n.get("/kv/browse/m?prefix=100").want(t, "the size without the head", 200, `"size":4,`)

	n.do("PUT", "/kv/v1/d/large", strings.Repeat("y", 1<<20+1)).want(t, "a large value", 201, "")
	large := n.browse("/kv/browse/d", "large").shown("")
	if string(large.Value) != strings.Repeat("y", kvapi.ShownBytesMax) || large.Size != 1<<20+1 {
		t.Errorf("%d of %d bytes", len(large.Value), large.Size)
	}
	large.edit(409, "expire", "etag", large.ETag, "ttl", "1h")
	n.get("/kv/spaces?sizes=true").want(t, "sizes", 200, `"size":{"keys":7,"bytes":1310769,"accuracy":"exact"}`)
	large.edit(204, "delete", "etag", large.ETag)
}

func TestBrowserDeletesAnyway(t *testing.T) {
	n := startFull(t, t.TempDir(), withBrowsing)
	anyway := func(b browsed, code int, fields string) {
		t.Helper()
		n.do("POST", b.path, `{"anyway":true,`+fields+`}`).want(t, b.path+" "+fields, code, "")
	}
	for _, route := range []string{"/kv/browse/d", "/kv/browse/redis:0", "/kv/etcd"} {
		key := n.browse(route, "hits")
		key.edit(204, "create", "value64", "1")
		seen := key.shown("")
		key.edit(204, "set", "etag", seen.ETag, "value64", "2")
		anyway(key, 400, fmt.Sprintf(`"op":"set","etag":%q`, seen.ETag))
		anyway(key, 204, fmt.Sprintf(`"op":"delete","etag":%q`, seen.ETag))
		n.get(key.path).want(t, "a deleted key", 404, "")
	}
	client := n.redis()
	client.want("HSET hash 0 changed", "")
	client.want("RPUSH list changed", "")
	for kind, code := range map[string]int{"hash": 204, "list": 412} {
		anyway(n.browse("/kv/browse/redis:0", kind), code, fmt.Sprintf(`"op":"delete_element","type":%q,"name64":"MA==","old64":"MA=="`, kind))
	}
}

func TestBrowserPagesAndEditsCollections(t *testing.T) {
	n := startFull(t, t.TempDir(), withRedis)
	client := n.redis()
	const size = 2*redisdb.PageElements + 5
	for kind, command := range map[string]string{
		"hash": "HSET hash %[1]d %[1]d", "set": "SADD set %d", "zset": "ZADD zset %[1]d %[1]d", "list": "RPUSH list %d",
		"stream": "XADD stream %d-1 f v",
	} {
		for i := range size {
			client.want(fmt.Sprintf(command, i), "")
		}
		key := n.browse("/kv/browse/redis:0", kind).shown("")
		names := map[string]int{}
		for page := key; ; page = key.shown(page.Next) {
			for _, e := range page.Elements {
				names[string(e.Name)]++
			}
			if len(page.Elements) > 2*redisdb.PageElements {
				t.Errorf("a page of the %s has %d elements", kind, len(page.Elements))
			}
			if page.Next == "" {
				break
			}
		}
		if len(names) != size || key.Size != size || key.Type != kind {
			t.Errorf("the %s has %d of %d elements", key.Type, len(names), key.Size)
		}
		n.get("/kv/browse/redis:0?prefix="+kind).want(t, "the list", 200, fmt.Sprintf(`"size":%d,"type":%q`, size, kind))

		seen := []string{"type", kind, "name64", string(key.Elements[1].Name), "old64", string(key.Elements[1].Value)}
		if kind != "set" && kind != "stream" {
			key.edit(204, "set_element", append(seen, "value64", "999")...)
			key.edit(412, "set_element", append(seen, "value64", "998")...)
			key.edit(412, "delete_element", seen...)
			key.edit(412, "delete", "etag", key.ETag) // Its size is the same.
			seen[5] = "999"
		}
		key.edit(204, "delete_element", seen...)
		key.edit(412, "delete_element", seen...)
		key.edit(412, "delete", "etag", key.ETag)
		key.edit(204, "add_element", "type", kind, "name64", "new", "value64", "1.5")
		if key = key.shown(""); key.Size != size {
			t.Errorf("the %s has %d elements", kind, key.Size)
		}
		key.edit(204, "delete", "etag", key.ETag)
		key.edit(412, "add_element", "type", kind, "name64", "new", "value64", "1")
		key.edit(204, "create", "type", kind, "name64", "new", "value64", "1", "ttl", "1m")
		client.want("TTL "+kind, ":60").want("TYPE "+kind, kind)
	}
	hash := n.browse("/kv/browse/redis:0", "hash")
	hash.edit(412, "add_element", "type", "hash", "name64", "new", "value64", "2")
	hash.edit(204, "add_element", "type", "hash", "name64", "wide", "value64", strings.Repeat("x", redisdb.ElementBytesMax))
	wide := hash.shown("").Elements[1]
	if !wide.Cut {
		t.Error("a long element is not cut")
	}
	hash.edit(412, "set_element", "type", "hash", "name64", "wide", "old64", string(wide.Value), "value64", string(wide.Value))
	n.browse("/kv/browse/redis:0", "zset").edit(400, "add_element", "type", "zset", "name64", "m", "value64", "no number")
	n.browse("/kv/browse/disk", "h").edit(400, "create", "type", "hash", "name64", "f")
}

func TestTheBrowserOfEtcdNeedsItsPort(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.get("/kv/etcd").want(t, "without the port", 404, "--etcd.listen")
}
