package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestKVRoundTripKeepsOrCounts(t *testing.T) {
	k := keysAt{t, serveVarve(t)}
	expiring := func(space string) int { return strings.Count(k.want(exitOK, "scan "+space+" --values"), `"expires"`) }

	k.want(exitOK, "declare s")
	k.want(exitOK, "put s old v")
	plain := k.file(k.want(exitOK, "export s"))
	k.want(exitOK, "declare s ttl=1h")
	k.want(exitOK, "put s young v")
	for _, engine := range []string{"memory max_memory=8MiB", "disk"} {
		exported := k.file(k.want(exitOK, "export s", "2 keys exported"))
		k.want(exitOK, "drop s --yes")
		k.want(exitOK, "declare s ttl=1h engine="+engine)
		k.want(exitOK, "import s "+exported, "2 keys stored")
		if n := expiring("s"); n != 1 {
			t.Errorf("engine %s: %d keys expire, want 1", engine, n)
		}
	}
	k.want(exitOK, "import s "+plain, "1 key named no lifetime and will expire after the keyspace's ttl of 1h")
	before := expiring("s")
	k.want(exitOK, "import s --ttl=never "+plain)
	if after := expiring("s"); before != 2 || after != 1 {
		t.Errorf("%d keys expire without --ttl and %d with it, want 2 and 1", before, after)
	}

	k.want(exitFailed, "import redis:0 "+k.file(`{"key":"k","value":"v","content_type":"a/b"}`), "1 key stored", "1 key lost the content type")
	k.want(exitOK, "export redis:0", "1 key exported")
	response, err := http.Post(k.url+"/kv/topics/orders/messages", "text/plain", strings.NewReader("a stream is no string"))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	k.want(exitFailed, "export redis:0", `"key":"k"`, "1 key exported", "1 key left out")
	k.want(exitOK, "scan redis:0", "1 key not listed")
}
