package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestScrubWaitsForANodeThatReplacesItsStore(t *testing.T) {
	var calls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, `{"status":"success","data":{"repairs":[{"what":"the store","cause":"unreadable"}]}}`)
	}))
	defer server.Close()
	var out strings.Builder
	p := program{stdout: &out, stderr: &out}
	err := p.scrub(t.Context(), &scrub{url: server.URL, wait: true})
	if err != nil || !strings.Contains(out.String(), "repaired: the store") || !strings.Contains(out.String(), "waiting") {
		t.Errorf("%v: %s", err, &out)
	}
}
