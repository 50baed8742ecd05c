package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestKVDeclareKeepsThePlacement(t *testing.T) {
	present := map[string]string{
		"/kv/spaces/split":   `{"policy":{"shard":"all"},"shards":[{"shard":1},{"shard":2}]}`,
		"/kv/spaces/leaving": `{"policy":{"shard":2},"shards":[{"shard":1}],"moving":true}`,
		"/kv/spaces/drained": `{"policy":{"shard":2},"shards":[{"shard":1}]}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, present[r.URL.Path])
			return
		}
		policy, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, `{"name":"got","policy":%s}`, policy)
	}))
	defer server.Close()
	k := keysAt{t, server.URL}
	k.want(exitOK, "declare split ttl=9h", "got shard=all ttl=9h", "split keeps shard=all")
	k.want(exitOK, "declare split ttl=9h shard=1", "got shard=1 ttl=9h")
	k.want(exitOK, "declare leaving ttl=9h", "got shard=2 ttl=9h")
	k.want(exitOK, "declare drained ttl=9h", "got ttl=9h")
}
