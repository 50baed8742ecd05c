package shardtest

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// response has the code 0 and the error as its body if none came. Its header has the trailers too.
type response struct {
	code   int
	header http.Header
	body   string
}

func (r response) String() string { return fmt.Sprint(r.code, " ", r.body) }

// ask sends one request. Headers are names and values in turn.
func (f *fleet) ask(i int, method, path, body string, headers ...string) response {
	return f.askBy(&f.client, method, "http://"+f.nodes[i].address+":7480"+path, body, headers...)
}

func (f *fleet) askBy(client *http.Client, method, address, body string, headers ...string) response {
	request, err := http.NewRequestWithContext(f.t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		return response{body: err.Error()}
	}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	reply, err := client.Do(request)
	if err != nil {
		return response{body: err.Error()}
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	for name, values := range reply.Trailer {
		reply.Header[name] = append(reply.Header[name], values...)
	}
	return response{reply.StatusCode, reply.Header, string(text)}
}

func (f *fleet) get(i int, path string, headers ...string) response {
	return f.ask(i, http.MethodGet, path, "", headers...)
}

// demand is ask for a request that has to succeed.
func (f *fleet) demand(i int, method, path, body string, headers ...string) response {
	f.t.Helper()
	r := f.ask(i, method, path, body, headers...)
	if r.code/100 != 2 {
		f.t.Fatalf("%s %s at %s: %.600s", method, path, f.nodes[i].name, r)
	}
	return r
}

// both is demand at a node, and at the reference if there is one.
func (f *fleet) both(i int, method, path, body string, headers ...string) {
	f.t.Helper()
	f.demand(i, method, path, body, headers...)
	if f.layout.reference {
		f.demand(reference, method, path, body, headers...)
	}
}

// write sends lines of the text format to a node and to the reference. Give them times: the clock moves
// between the two requests.
func (f *fleet) write(i int, lines string, headers ...string) {
	f.t.Helper()
	f.both(i, http.MethodPost, "/api/v1/import/prometheus", lines, headers...)
}

// instant returns the path of an instant query.
func instant(query string, at time.Time) string {
	return "/api/v1/query?" + url.Values{"query": {query}, "time": {at.UTC().Format(time.RFC3339Nano)}}.Encode()
}

// ranged returns the path of a range query.
func ranged(query string, start, end time.Time, step time.Duration) string {
	return "/api/v1/query_range?" + url.Values{
		"query": {query}, "start": {start.UTC().Format(time.RFC3339Nano)}, "end": {end.UTC().Format(time.RFC3339Nano)},
		"step": {fmt.Sprint(step.Seconds())},
	}.Encode()
}

// same expects a node to give the reference's successful response, and returns its body.
func (f *fleet) same(i int, path string, headers ...string) string {
	f.t.Helper()
	want := f.demand(reference, http.MethodGet, path, "", headers...)
	if got := f.get(i, path, headers...); restoreInfos.ReplaceAllString(got.String(), "") != want.String() {
		f.t.Errorf("%s at %s:\n got %.1500s\nwant %.1500s", path, f.nodes[i].name, got, want)
	}
	return want.body
}

// restoreInfos are the gaps of a restored or reset store, which the reference never has.
var restoreInfos = regexp.MustCompile(`,"infos":\[(,?"samples may be missing: (a store was restored|history has moved)[^"]*")+\]`)
