package documents

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
)

// users returns JSON lines. One user in 35 lives in New York and has the tag "premium".
func users(from, to int) string {
	var text strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&text, `{"_id":%d,"name":"user %d","age":%d,"address":{"city":%q},"tags":[%q,"t%d"],"bio":%q}`+"\n", i, i, i*7%60,
			[]string{"New York", "Boston", "Paris", "Lima", "Oslo"}[i%5], map[bool]string{true: "premium", false: "basic"}[i%7 == 0], i%3, strings.Repeat("x", 200))
	}
	return text.String()
}

type page struct {
	Documents []struct {
		ID  int `json:"_id"`
		Age int
	}
	Cursor string
}

func TestPremiumUsersInNewYorkAreFoundByIndex(t *testing.T) {
	d := openDoor(t, Options{})
	d.do(200, "POST", "/users/_import", users(0, 1400))
	const query = `{"filter": {"address.city": "New York", "tags": "premium"}}`
	if scan := decode[document.Explanation](d, 200, "POST", "/users/_explain", query); scan.DocumentsExamined != 1400 || scan.Returned != 40 {
		t.Errorf("without an index: %+v", scan)
	}
	d.do(201, "POST", "/users/_indexes", `{"key": {"address.city": 1, "tags": 1}}`)
	e := decode[document.Explanation](d, 200, "POST", "/users/_explain", query)
	if e.Plan.Scans[0].Index != "address.city_1_tags_1" || e.DocumentsExamined != 40 || e.Returned != 40 {
		t.Errorf("with the index: %+v", e)
	}
	found := decode[page](d, 200, "POST", "/users/_find", query)
	for i, doc := range found.Documents {
		if doc.ID != 35*i {
			t.Fatalf("document %d is user %d", i, doc.ID)
		}
	}
	if len(found.Documents) != 40 || found.Cursor != "" {
		t.Errorf("%d documents, cursor %q", len(found.Documents), found.Cursor)
	}
}

func TestPagesGiveEachDocumentOnceWhileOthersAreDeleted(t *testing.T) {
	d := openDoor(t, Options{})
	for _, indexed := range []bool{false, true} {
		d.do(200, "POST", "/users/_import?mode=upsert", users(0, 200))
		if indexed {
			d.do(201, "POST", "/users/_indexes", `{"key": {"age": 1}}`)
		}
		seen, age, pages := map[int]bool{}, 100, 0
		for cursor := ""; pages == 0 || cursor != ""; pages++ {
			p := decode[page](d, 200, "GET", "/users?sort=-age&limit=20&projection=age&cursor="+cursor, "")
			for _, doc := range p.Documents {
				if seen[doc.ID] || doc.Age > age {
					t.Fatalf("page %d: %+v", pages, doc)
				}
				seen[doc.ID], age = true, doc.Age
			}
			d.do(204, "DELETE", fmt.Sprint("/users/", p.Documents[len(p.Documents)-1].ID), "")
			cursor = p.Cursor
		}
		if len(seen) != 200 || pages != 10 {
			t.Errorf("%d documents in %d pages", len(seen), pages)
		}
	}
}

func TestConditions(t *testing.T) {
	d := openDoor(t, Options{})
	d.do(412, "PUT", "/c/a", `{"n":0}`, "If-Match", "*")
	_, created := d.do(201, "PUT", "/c/a", `{"n":1}`, "If-None-Match", "*")
	d.do(412, "PUT", "/c/a", `{"n":0}`, "If-None-Match", "*")
	first := created.Header.Get("ETag")
	d.do(304, "GET", "/c/a", "", "If-None-Match", first)
	_, patched := d.do(200, "PATCH", "/c/a", `{"$inc":{"n":1}}`, "If-Match", first)
	for _, stale := range []string{first, `"0"`, "W/" + first, "nonsense"} {
		d.do(412, "PUT", "/c/a", `{"n":0}`, "If-Match", stale)
		d.do(412, "PATCH", "/c/a", `{"$inc":{"n":1}}`, "If-Match", stale)
		d.do(412, "DELETE", "/c/a", "", "If-Match", stale)
	}
	body, read := d.do(200, "GET", "/c/a", "", "If-None-Match", first)
	if body != `{"_id":"a","n":2}`+"\n" || read.Header.Get("ETag") != patched.Header.Get("ETag") {
		t.Errorf("%s with %s", body, read.Header.Get("ETag"))
	}
	d.do(204, "DELETE", "/c/a", "", "If-Match", "W/"+strings.TrimSuffix(read.Header.Get("ETag"), `"`)+`-gzip"`)
}

func TestLocationLeadsToTheDocument(t *testing.T) {
	d := openDoor(t, Options{})
	for _, id := range []string{`7`, `"7"`, `"007"`, `"_find"`, `"a/b c"`, `".."`, `""`, `"{x"`, `1.5`, `{"a":1}`, `true`, `null`,
		`{"$oid":"65f000000000000000000001"}`, `"65f000000000000000000001"`, `{"$date":"2026-03-01T00:00:00Z"}`} {
		doc := `{"_id":` + id + "}\n"
		_, response := d.do(201, "POST", "/c", doc)
		if got, _ := d.do(200, "GET", strings.TrimPrefix(response.Header.Get("Location"), "."), ""); got != doc {
			t.Errorf("%s leads to %s", response.Header.Get("Location"), got)
		}
	}
}

func TestLargeExportEqualsItsImport(t *testing.T) {
	d := openDoor(t, Options{})
	text := users(0, 2500)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))
	w.Close()
	d.do(200, "POST", "/users/_import", packed.String())
	for _, format := range []string{"json", "csv"} {
		exported, response := d.do(200, "GET", "/users/_export?format="+format, "")
		d.do(200, "POST", "/"+format+"/_import", exported)
		if again, _ := d.do(200, "GET", "/"+format+"/_export", ""); again != text || response.Header.Get(headerDocuments) != "2500" {
			t.Errorf("through %s: %.300s", format, again)
		}
	}
}

func TestAnAnswerThatFailsLateIsCutOff(t *testing.T) {
	d := openDoor(t, Options{})
	d.do(200, "POST", "/users/_import", users(0, 1500))
	response := d.open("POST", "/users/_aggregate", strings.NewReader(`[{$set: {x: {$divide: [1, {$subtract: ["$_id", 1499]}]}}}]`))
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err == nil || json.Valid(body) {
		t.Errorf("%d bytes pass for a whole answer", len(body))
	}
	eventually(t, func() bool { return len(d.streamPlaces) == 0 })
}

func TestCloseEndsAnAnswerThatNobodyReads(t *testing.T) {
	d := openDoor(t, Options{})
	d.do(200, "POST", "/users/_import", users(0, 300))
	response := d.open("POST", "/users/_aggregate", strings.NewReader(`[{$set: {x: {$range: [0, 1000]}}}, {$unwind: "$x"}]`))
	defer response.Body.Close()
	d.Close()
	if _, err := io.Copy(io.Discard, response.Body); err == nil {
		t.Error("the answer was not cut off")
	}
	d.do(503, "GET", "/users", "")
}

func TestImportShowsProgressAndKeepsWholeLinesOfACutBody(t *testing.T) {
	d := openDoor(t, Options{})
	address, _ := url.Parse(d.url)
	conn, err := net.Dial("tcp", address.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST /kv/docs/users/_import HTTP/1.1\r\nHost: x\r\nContent-Length: 9000000\r\n\r\n%s{\"_id\":\"cut", users(0, 3500))
	latest := func() transfer {
		return append(decode[struct{ Imports []transfer }](d, 200, "GET", "/users/_import", "").Imports, transfer{})[0]
	}
	eventually(t, func() bool { return latest().Documents == batchDocuments })
	if p := latest(); !p.Running || p.BytesTotal != 9_000_000 || p.Bytes == 0 {
		t.Errorf("%+v", p)
	}
	conn.Close()
	eventually(t, func() bool { return !latest().Running })
	if p := latest(); p.Documents != 3500 || p.Failed != 0 || p.Error == "" {
		t.Errorf("%+v", p)
	}
}

func TestWatchFiltersAndResumes(t *testing.T) {
	d := openDoor(t, Options{})
	watch := func(headers ...string) *bufio.Scanner {
		response := d.open("GET", "/c/_watch?filter="+url.QueryEscape(`{_id: 1}`), nil, headers...)
		t.Cleanup(func() { response.Body.Close() })
		return bufio.NewScanner(response.Body)
	}
	next := func(lines *bufio.Scanner, want string) (id string) {
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "data: ") {
			if text, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
				id = text
			}
		}
		if !strings.Contains(lines.Text(), want) {
			t.Fatalf("got %q, want %s", lines.Text(), want)
		}
		return id
	}
	lines := watch()
	d.do(201, "POST", "/c", `[{_id: 2}, {_id: 1, a: 1, b: 1}]`)
	id := next(lines, `"document":{"_id":1,"a":1,"b":1}`)
	d.do(200, "PATCH", "/c/1", `{$inc: {a: 1}, $unset: {b: 1}}`)
	d.do(204, "DELETE", "/c/1", "")
	for _, lines = range []*bufio.Scanner{lines, watch("Last-Event-ID", id)} {
		next(lines, `"updated":{"a":2},"removed":["b"]`)
		next(lines, `"op":"delete"`)
	}
	d.do(204, "DELETE", "/c", "")
	next(lines, `"op":"drop"`)
	d.do(400, "GET", "/c/_watch?after=nonsense", "")
}

func TestOverviewIncludesOtherNodes(t *testing.T) {
	d := openDoor(t, Options{Gather: func(*fasthttp.RequestCtx, string) map[string][]byte {
		return map[string][]byte{"c": nil, "b": []byte(`{"collections":[{"name":"default.c","indexes":[{"name":"_id_","uses":5}]}],
			"slow_queries":[{"collection":"default.c"}]}`)}
	}})
	d.do(201, "PUT", "/c", "")
	o := decode[struct {
		activity
		Nodes     int
		Unreached []string
	}](d, 200, "GET", "", "")
	if o.Nodes != 2 || !slices.Equal(o.Unreached, []string{"c"}) || o.Collections[0].Indexes[0].Uses != 5 || o.SlowQueries[0].Node != "b" {
		t.Errorf("%+v", o)
	}
}

func TestTimeout(t *testing.T) {
	d := openDoor(t, Options{Timeout: 50 * time.Millisecond})
	if _, err := d.store.Put(t.Context(), "default.c", value.ToRaw(value.Int32(1)), new(value.Builder).Raw(), document.Condition{}); err != nil {
		t.Fatal(err)
	}
	explode := strings.Repeat(`{$set: {x: {$range: [0, 1000]}}}, {$unwind: "$x"},`, 4)
	if body, _ := d.do(503, "POST", "/c/_aggregate", "["+explode+`{$count: "n"}]`); !strings.Contains(body, "documents.timeout") {
		t.Error(body)
	}
}

func eventually(t *testing.T, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition did not come to hold")
		}
	}
}

func TestExportNamesWhatItOmits(t *testing.T) {
	d := openDoor(t, Options{})
	for _, step := range [][4]string{
		{"POST", "/users", `{"a": 1}`, ""},
		{"POST", "/users/_indexes", `{"key": {"a": 1}}`, "indexes"},
		{"PUT", "/users/_schema", `{"schema": {"required": ["a"]}}`, "indexes, schema"},
	} {
		d.do(0, step[0], step[1], step[2])
		if _, response := d.do(200, "GET", "/users/_export", ""); response.Header.Get(headerOmitted) != step[3] {
			t.Errorf("after %s the header is %q", step[1], response.Header.Get(headerOmitted))
		}
	}
}
