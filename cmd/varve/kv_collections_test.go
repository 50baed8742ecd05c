package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestKVRoundTripKeepsCollections(t *testing.T) {
	k := keysAt{t, serveVarve(t)}
	run := func(commands string) string {
		t.Helper()
		response, err := http.Post(k.url+"/kv/commands/s", "application/json", strings.NewReader("["+commands+"]"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || strings.Contains(string(body), `"error"`) {
			t.Fatalf("%.300s (%v)", body, err)
		}
		return string(body)
	}
	var fields strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&fields, `,"f%d",%[1]d`, i)
	}
	const binary = `{"base64":"/wA="}`
	k.want(exitOK, "declare s copies=3 ttl=1h")
	run(`["HSET","big"` + fields.String() + `],["SET","plain","v"],["PERSIST","plain"],
		["HSET","h","","","a",` + binary + `,"A","null",` + binary + `,""],["HINCRBY","h","n",-7],["PERSIST","h"],
		["SADD",` + binary + `,"","<ü>",` + binary + `],
		["ZADD","z","-inf","low","inf",` + binary + `,0.1,"nx",5e-324,"tiny",1.7976931348623157e308,"huge"],["PEXPIREAT","z",4102444800123]`)
	const reads = `["HLEN","big"],["HGET","big","f9999"],["HGETALL","h"],["TTL","h"],["SMEMBERS",` + binary + `],
		["ZRANGE","z",0,-1,"WITHSCORES"],["PEXPIRETIME","z"],["PEXPIRETIME","big"]`
	before := run(reads)
	exported := k.want(exitOK, "export s", "5 keys exported", `"n":"-7"`, `"set64":["/wA="]`, `"low":"-inf","nx":0.1`)
	k.want(exitOK, "drop s --yes")
	k.want(exitFailed, "import other "+k.file(exported), "1 key stored", "need a keyspace with regions or copies")
	k.want(exitOK, "declare s copies=1 ttl=1h")
	run(`["HSET","h","stray",1],["HINCRBY","h","n",100],["SET","z","another type"]`)
	k.want(exitOK, "import s "+k.file(exported), "5 keys stored")

	bad := []string{
		`"zset":{"m":"1,5"}`, `"zset":{"m":"nan"}`, `"hash":{}`, `"hash":{"f":null}`, `"set64":["!"]`, `"set":["m"],"ttl":"soon"`,
		`"set":["m"],"value":"v"`, `"set":["m"],"hash":{"f":1}`, `"set":["m"],"content_type":"a/b"`, `"set":[""` + fields.String() + `]`,
	}
	lines := `{"key":"z",` + strings.Join(bad, "}\n"+`{"key":"z",`) + "}\n" + `{"key":"z","set":[1],"expires":"2001-01-01T00:00:00Z"}`
	k.want(exitFailed, "import s "+k.file(lines), "0 keys stored, 1 expired, 10 lines refused", `line 1: the score of "m" is "1,5"`)
	if after := run(reads); after != before || k.want(exitOK, "export s") != exported {
		t.Errorf("got %s, want %s, and the same export", after, before)
	}
	k.want(exitOK, "import s "+k.file(`{"key":"brief","set":[1],"ttl":"2d"}`))
	if got := run(`["HINCRBY","h","n",1],["TTL","brief"]`); !strings.Contains(got, `{"result":-6},{"result":17`) {
		t.Errorf("got %s", got)
	}
}
