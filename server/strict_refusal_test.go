package server

import "testing"

func TestARefusalDoesNotSayThatItIgnoredSomething(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.do("POST", "/kv/docs/c", `{"_id":1}`).want(t, "insert", 201, "")
	for _, a := range []answer{
		n.get("/kv/docs/c/1?t=1"),
		n.get("/kv/docs/c/_count?t=1"),
		n.do("DELETE", "/kv/v1/s/k?t=1", "null"),
	} {
		if a.code != 400 || a.header.Get("Varve-Warning") != "" {
			t.Errorf("%+v", a)
		}
	}
}
