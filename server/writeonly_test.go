package server

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestWriterWithoutReadSeesNoStoredValue(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) })
	writer, alice := "Bearer "+tokenOf("write"), "Basic YWxpY2U6d29uZGVy"
	n.do("POST", "/kv/docs/c", `[{"_id":1,"pin":"secret"},{"_id":2,"pin":"secret"}]`, "Authorization", writer).want(t, "insert", 201, "")
	n.do("PUT", "/kv/docs/c/_schema", `{"schema":{"properties":{"pin":{"pattern":"^x"}}},"action":"warn"}`, "Authorization", writer)
	n.do("PUT", "/kv/v1/s/k", "secret", "Authorization", writer).want(t, "put", 201, "")
	for _, c := range []struct {
		method, path, body string
		code               int
	}{
		{"POST", "/kv/docs/c/_indexes", `{"key":{"pin":1},"unique":true}`, 409},
		{"POST", "/kv/docs/c/_update", `{"filter":{},"update":{"$inc":{"pin":1}}}`, 400},
		{"POST", "/kv/docs/c/_update", `{"filter":{},"update":{"$inc":{"n":1}}}`, 200}, // by the warning
		{"POST", "/kv/docs/c/_update", `{"filter":{},"update":{"$inc":{"n":1}},"return":"before"}`, 403},
		{"POST", "/kv/docs/c/_delete", `{"filter":{"$expr":{"$toInt":"$pin"}},"many":true}`, 400},
		{"PATCH", "/kv/docs/c/1", `{"$inc":{"n":1}}`, 200},
		{"PATCH", "/kv/docs/c/1", `[{"$set":{"_id":"$pin"}}]`, 400},
		{"POST", "/kv/txn", `{"operations":[{"op":"get","space":"s","key":"k"}]}`, 403},
		{"POST", "/kv/txn", `{"operations":[{"op":"scan","space":"s","prefix":"k"}]}`, 403},
	} {
		if a := n.do(c.method, c.path, c.body, "Authorization", alice); !strings.Contains(a.body, "secret") {
			t.Errorf("%s %s shows a reader %d %s", c.path, c.body, a.code, a.body)
		}
		if a := n.do(c.method, c.path, c.body, "Authorization", writer); a.code != c.code || strings.Contains(a.body+a.header.Get("Varve-Warning"), "secret") {
			t.Errorf("%s %s shows a writer %d %s %v", c.path, c.body, a.code, a.body, a.header)
		}
	}
	n.do("PATCH", "/kv/docs/c/1", `{"$inc":{"n":"x"}}`, "Authorization", writer).want(t, "a mistake in the request", 400, "needs a number")
	n.do("POST", "/kv/txn", `{"operations":[{"op":"put","space":"s","key":"k","value":"v"}]}`, "Authorization", writer).want(t, "a put", 200, "")
}
