package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestACutAloneMakesTheStatusExitWith3(t *testing.T) {
	const shards = `{"node": "n1", "complete": true, "sharding": {"shard": 1, "cuts": %s, "shards": [
		{"number": 1, "state": "active", "majority": true, "summary": "ok", "nodes": [{"name": "n1", "up": true, "leads": true}]}]}}`
	for cuts, want := range map[string]int{"[]": exitOK, "[[2, 3]]": exitDegraded} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"status": "success", "data": `+shards+`}`, cuts)
		}))
		code, stdout, stderr := ask(t, "cluster", "status", "--url="+node.URL)
		node.Close()
		if code != want || strings.Contains(stdout, "shards 2 and 3 cannot reach each other") != (want != exitOK) {
			t.Errorf("with the cuts %s the status exits with %d, and says\n%s%s", cuts, code, stdout, stderr)
		}
	}
}
