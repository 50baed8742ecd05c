package shardtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/transfer/keys"
)

// firstNode takes a client's requests to the first node of a fleet.
type firstNode struct{ *fleet }

func (f firstNode) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		body, err = io.ReadAll(r.Body)
		f.must(err)
	}
	got := f.ask(1, r.Method, r.URL.RequestURI(), string(body))
	response := httptest.NewRecorder()
	response.WriteHeader(got.code)
	_, err = response.WriteString(got.body)
	return response.Result(), err
}

func TestAReadOnlyFolderGivesCollectionsBackToTheRegions(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		client := func(f *fleet) *keys.Client {
			return &keys.Client{HTTP: &http.Client{Transport: firstNode{f}}, Server: "http://127.0.0.1", Space: "k"}
		}
		export := func(f *fleet) string {
			const want = `{"key":"h","hash":{"n":"4"}}` + "\n" + `{"key":"us:z","zset":{"m":0.5},"expires":"2001-09-09T01:46:40.000Z"}` + "\n"
			var out strings.Builder
			if _, missing, err := client(f).Export(w.t.Context(), "", &out); err != nil || missing.Omitted > 0 || out.String() != want {
				w.t.Errorf("%s has exported %s, %+v, %v", f.outpost.name, &out, missing, err)
			}
			return out.String()
		}
		for _, f := range w.fleets {
			f.declareAt(1, "k", `{"regions":["eu","us"],"rules":[{"prefix":"us:","home":"us"}]}`)
		}
		time.Sleep(10 * time.Second)
		for _, f := range w.fleets {
			f.demand(1, http.MethodPost, "/kv/commands/k", `["HINCRBY","h","n",2]`)
		}
		us.demand(1, http.MethodPost, "/kv/commands/k", `[["ZADD","us:z",0.5,"m"],["EXPIREAT","us:z",1000000000]]`)
		time.Sleep(3 * time.Second)
		eu.stop(1)
		us.demand(1, http.MethodPost, "/kv/commands/k", `["HINCRBY","h","n",100]`)
		us.demand(1, http.MethodPost, "/kv/commands/k", `["DEL","us:z"]`)

		flags := eu.outpost.flags
		eu.outpost.flags = nil
		eu.start(1)
		eu.awaitReady(1)
		eu.awaitPart("k", "read-only")
		lines := export(eu)
		eu.outpost.flags = flags
		eu.restart(1)
		time.Sleep(10 * time.Second)
		job := keys.Import{Client: client(eu), Now: time.Now, Progress: func(keys.Counts) {}, Refused: func(_ int, why error) { w.t.Error(why) }}
		_, err := job.Run(w.t.Context(), strings.NewReader(lines))
		eu.must(err)
		time.Sleep(3 * time.Second)
		export(eu)
		export(us)
	})
}
