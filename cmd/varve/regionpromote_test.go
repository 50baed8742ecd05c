package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRegionPromote(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method+" "+r.URL.String() != "POST /api/v1/admin/regions/promote?force=true&keyspace=flags&prefix=us%3A" {
			t.Errorf("the node gets %s %s", r.Method, r.URL)
		}
		fmt.Fprint(w, `{"status":"success","data":{"home":"us"}}`)
	}))
	defer node.Close()
	code, stdout, stderr := ask(t, "region", "promote", "flags", "--prefix=us:", "--force", "--url="+node.URL)
	if code != 0 || stdout != "us is the home of the prefix \"us:\" of flags\n" {
		t.Errorf("exit code %d, output %q and %q", code, stdout, stderr)
	}
	if code, _, stderr := ask(t, "region", "promote", "--url="+node.URL); code != 2 {
		t.Errorf("without a keyspace: exit code %d and %q", code, stderr)
	}
}
