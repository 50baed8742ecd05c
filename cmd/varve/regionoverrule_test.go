package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRegionOverrule(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method+" "+r.URL.String() != "POST /api/v1/admin/regions/overrule?region=ap&tenant=a" {
			t.Errorf("the node gets %s %s", r.Method, r.URL)
		}
		fmt.Fprint(w, `{"status":"success","data":{"region":"ap","tenant":"a","regions":["cn","eu"]}}`)
	}))
	defer node.Close()
	code, stdout, stderr := ask(t, "region", "overrule", "ap", "--tenant=a", "--url="+node.URL)
	if code != 0 || stdout != "The samples of ap in the tenant a may go to cn, eu.\n" {
		t.Errorf("exit code %d, output %q and %q", code, stdout, stderr)
	}
}
