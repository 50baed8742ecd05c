package server

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/web/views"
)

func TestViews(t *testing.T) {
	const path, body = "/api/v1/views/caf%C3%A9%20100%25", `{"from":"now-6h","panels":[{"title":"Up","queries":["up"]}]}`
	folder := t.TempDir()
	n := startFull(t, folder, nil)
	n.get("/api/v1/views").want(t, "none", 200, `"views":[]`)
	n.do("PUT", path, `{"panels":[]}`).want(t, "no panels", 400, "0 panels")
	n.do("PUT", path, body, "If-Match", `"7"`).want(t, "a version of nothing", 412, "does not exist")
	n.do("DELETE", path, "").want(t, "delete nothing", 404, "no such dashboard")
	n.do("PUT", path, body+strings.Repeat(" ", views.BytesMax)).want(t, "too large", 413, "512")
	n.do("PUT", path, strings.Replace(body, "up", strings.Repeat("<", views.BytesMax/2), 1)).want(t, "too large when stored", 400, "512")

	first := n.do("PUT", path, body)
	first.want(t, "create", 200, `"name":"café 100%"`)
	n.do("PUT", path, body).want(t, "overwrite without a condition", 412, "If-Match")
	var read json.RawMessage
	n.get(path).data(t, &read)
	second := n.do("PUT", path, string(read), "If-Match", first.header.Get("ETag"))
	second.want(t, "overwrite with what was read", 200, "now-6h")
	n.do("PUT", path, body, "If-Match", first.header.Get("ETag")).want(t, "a lost update", 412, "another version")
	n.do("DELETE", path, "", "If-Match", first.header.Get("ETag")).want(t, "a stale deletion", 412, "another version")
	n.do("GET", path, "", "X-Scope-OrgID", "team").want(t, "another tenant", 404, "no such dashboard")
	n.do("PUT", path, body, "X-Scope-OrgID", "team").want(t, "a new tenant", 200, "")
	n.do("PUT", path, `{"name":"shop",`+body[1:], "If-Match", second.header.Get("ETag")).want(t, "rename", 200, `"name":"shop"`)
	n.stop()

	var report strings.Builder
	if err := (offline.Inspection{Path: folder, Out: &report, Progress: &report}).Run(t.Context()); err != nil {
		t.Errorf("check: %v\n%s", err, &report)
	}
	n = startFull(t, folder, nil)
	n.get("/api/v1/views").want(t, "after a restart", 200, `"views":[{"name":"shop","panels":1,`)
	n.do("DELETE", "/api/v1/views/shop", "").want(t, "delete", 200, "")
	n.get("/api/v1/views").want(t, "after the deletion", 200, `"views":[]`)
	n.do("GET", path, "", "X-Scope-OrgID", "team").want(t, "the other tenant's", 200, "now-6h")
}

func TestImportOfGrafanaDashboards(t *testing.T) {
	const route, path = "/api/v1/import/grafana", "/api/v1/views/Shop%20-%20EU"
	const panel = `{"type":"graph","targets":[{"expr":"rate(orders[$__rate_interval])"}]},`
	file := `{"title":"Shop / EU","uid":"shop","panels":[` + strings.Repeat(panel, 60) + `{"type":"logs"}]}`
	folder := t.TempDir()
	n := startFull(t, folder, nil)
	n.do("POST", route+"?dry_run=true", file).want(t, "a dry run", 200, `"panels":61,"kept":60,"changed":0,"left_out":1`)
	n.do("POST", route+"?dry_run=perhaps", file).want(t, "a wrong value", 400, "dry_run")
	n.do("POST", route+"?dryrun=true", file).want(t, "a misspelt dry run", 400, "dryrun")
	n.do("POST", route+"?name=a/b", file).want(t, "a wrong name", 400, "its name")
	n.do("POST", route, `{"widgets":[]}`).want(t, "another schema", 400, "Datadog")
	n.get("/api/v1/views").want(t, "nothing is stored", 200, `"views":[]`)
	n.do("POST", route, file).want(t, "an import", 200, `"created"`)
	n.do("POST", route+"?dry_run=true", file, "X-Scope-OrgID", "team").want(t, "an unknown tenant", 200, `"created"`)
	n.do("POST", route, file, "X-Scope-OrgID", "team").want(t, "a new tenant", 200, `"created"`)
	n.stop()

	var report strings.Builder
	if err := (offline.Inspection{Path: folder, Out: &report, Progress: &report}).Run(t.Context()); err != nil {
		t.Errorf("check: %v\n%s", err, &report)
	}
	n = startFull(t, folder, nil)
	n.do("POST", route, strings.Replace(file, "orders", "sales", 1)).want(t, "after a restart", 200, `"updated"`)
	var read json.RawMessage
	stored := n.get(path)
	stored.data(t, &read)
	edited := strings.Replace(string(read), `"short"`, `"percentunit"`, 1)
	n.do("PUT", path, edited, "If-Match", stored.header.Get("ETag")).want(t, "an edit", 200, "an unknown unit")
	n.do("POST", route, file).want(t, "after an edit", 409, "edited in Varve")
	n.do("POST", route+"?overwrite=true", file).want(t, "overwrite", 200, `"replaced"`)
}
