package shardtest

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestWritesToCopiesAfterTheirDeletionAreKeptAndSaid(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		spaces := []string{"users", "dropped", "early"}
		for _, space := range spaces {
			f.awaitPut(1, "/kv/spaces/"+space, `{"copies":3}`)
			f.awaitPut(3, "/kv/v1/"+space+"/old?w=3", "old")
		}
		id := regexp.MustCompile(`"id":"\w+"`).FindString(f.get(1, "/kv/spaces/users").body)
		remove := func(path string) {
			f.await("DELETE "+path, func() bool { return f.ask(1, http.MethodDelete, path, "").code == http.StatusNoContent })
		}
		f.isolate(true, 3)
		f.demand(3, http.MethodPut, "/kv/v1/early/k?w=1", "before the deletion")
		for _, space := range spaces {
			remove("/kv/spaces/" + space)
		}
		time.Sleep(5 * time.Second)
		for _, space := range spaces[:2] {
			f.demand(3, http.MethodPut, "/kv/v1/"+space+"/late?w=1", "late")
		}
		f.kill(3)
		f.isolate(false, 3)
		f.startAndAwait(3)
		unnamed := func(want int) {
			time.Sleep(10 * time.Second)
			for i := 1; i <= 3; i++ {
				if status := f.get(i, "/api/v1/status/cluster").body; strings.Count(status, `"keyspace":`) != want {
					t.Fatalf("n%d does not list %d keyspaces: %s", i, want, status)
				}
			}
		}
		unnamed(2)
		f.contains("the status", f.get(1, "/api/v1/status/cluster"), "no policy", id)
		remove("/kv/repair/dropped")
		unnamed(1)

		f.declareCopies(1, `{"copies":3}`)
		f.has("old?r=3", "", 1, 3) // A plain declaration brings no deleted key back.
		remove("/kv/spaces/users")
		f.declareCopies(1, `{"copies":3,`+id+`}`)
		f.has("late", "late", 1, 2, 3)
	})
}
