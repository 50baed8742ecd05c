package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRegionCopyFollowsItsJob(t *testing.T) {
	var start time.Time
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		job := `"state":"done","samples":9,"omitted":"exemplars","notes":["some were refused"]`
		if r.Method == http.MethodPost && r.FormValue("label") == "region=us" {
			start, _ = time.Parse(time.RFC3339Nano, r.FormValue("start"))
			job = `"state":"copying","progress":0.4,"samples":3`
		}
		fmt.Fprintf(w, `{"status":"success","data":{"copies":[{"peer":"us","state":"done"},{"peer":"us","history":true,%s}]}}`, job)
	}))
	var out strings.Builder
	c := regionCopier{url: server.URL, from: "us", start: "30d", label: "region=us", stdout: &out, stderr: &out}
	err := c.run(t.Context(), nil)
	server.Close()
	want := " 40 %  3 samples\nCopied 9 samples from us.\nwarning: the copy left out exemplars\n"
	if out.String() != want || !strings.Contains(fmt.Sprint(err), "some were refused") {
		t.Errorf("got %q, %v", out.String(), err)
	}
	if days := time.Since(start) / (24 * time.Hour); days != 30 {
		t.Errorf("the start lies %d days back", days)
	}
	for _, bad := range []regionCopier{{start: "1d"}, {from: "us", start: "soon"}, {from: "us", label: "a=b"}} {
		if _, _, err := bad.order(); err == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}
