package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestDocumentsDoNotExpireByAClockThatJumpsAhead(t *testing.T) {
	var jump atomic.Int64
	n := startFull(t, t.TempDir(), func(_ *config.Config, o *Options) {
		o.Now = func() time.Time { return noon.Add(time.Duration(jump.Load())) }
	})
	for id, at := range map[string]time.Time{"old": noon.Add(-2 * time.Hour), "young": noon} {
		if a := n.do("PUT", "/kv/docs/c/"+id, `{"at":{"$date":"`+at.UTC().Format(time.RFC3339)+`"}}`); a.code >= 300 {
			t.Fatalf("%s: %d %s", id, a.code, a.body)
		}
	}
	jump.Store(int64(365 * 24 * time.Hour))
	if a := n.do("POST", "/kv/docs/c/_indexes", `{"key":{"at":1},"expireAfterSeconds":3600}`); a.code >= 300 {
		t.Fatalf("the index: %d %s", a.code, a.body)
	}
	n.answered(404, "GET", "/kv/docs/c/old", "")
	n.get("/kv/docs/c/young").want(t, "a document that has expired only by the wall clock", 200, "young")
}
