package shardtest

import (
	"net/http"
	"testing"
	"time"
)

func TestAnOlderFolderOfShard1ConfirmsNoDeletion(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		older := f.copyFolder(1)
		f.share(false)
		f.stop(1)
		f.nodes[1].folder = older
		f.start(1)
		time.Sleep(5 * time.Second)
		f.contains("a deletion", f.ask(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=m", ""), "503", "older than the map")
	})
}
