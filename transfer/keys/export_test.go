package keys

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnExportTellsWhatItLacks(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := `{"rows":[{"key":"a","value":"1","concurrent":2}],"omitted":1,"warning":"others lie in eu","next":"a"}`
		if r.URL.Query().Get("after") != "" {
			page = `{"rows":[{"key":"b","value":"2","concurrent":1}]}`
		}
		_, _ = io.WriteString(w, page)
	}))
	defer server.Close()
	c := &Client{HTTP: server.Client(), Server: server.URL, Space: "carts"}
	var out strings.Builder
	count, missing, err := c.Export(t.Context(), "", &out)
	if want := (Missing{Omitted: 1, Concurrent: 3, Warning: "others lie in eu"}); count != 2 || missing != want || err != nil {
		t.Errorf("%d keys, %+v, %v", count, missing, err)
	}
	if want := `{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2"}` + "\n"; out.String() != want {
		t.Errorf("the lines are %s", &out)
	}
}

func TestAScanSaysWhyItWaits(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"carts is filling"}`, http.StatusServiceUnavailable)
	}))
	defer server.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	c := &Client{HTTP: server.Client(), Server: server.URL, Space: "carts", Waiting: cancel}
	if _, err := c.Scan(ctx, "", false, nil); ctx.Err() == nil || context.Cause(ctx).Error() != "carts is filling (503)" {
		t.Errorf("it has said %v, and returned %v", context.Cause(ctx), err)
	}
}

func TestAnExportOfCopiesNeedsNoMajority(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case r.URL.Path == "/kv/spaces/carts" && query.Has("stale"):
			_, _ = io.WriteString(w, `{"policy":{"ttl":"1h"}}`)
		case query.Get("r") == "1" && !query.Has("stale"):
			_, _ = io.WriteString(w, `{"rows":[{"key":"a","value":"1"}]}`)
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	c := &Client{HTTP: server.Client(), Server: server.URL, Space: "carts", R: 1, Waiting: func(err error) { t.Fatal(err) }}
	var out strings.Builder
	if _, _, err := c.Export(t.Context(), "", &out); err != nil || out.String() != `{"key":"a","value":"1","ttl":"never"}`+"\n" {
		t.Errorf("%s, %v", &out, err)
	}
}
