package shardtest

import (
	"net/http"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
)

func TestViewsSurviveAFailoverAJoinAndARestore(t *testing.T) {
	const path, body = "/api/v1/views/shop", `{"panels":[{"title":"Orders","queries":["orders"]}]}`
	l, place := backedUp(t, 0, 3, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		first := f.demand(4, http.MethodPut, path, body, "X-Scope-OrgID", "team").header.Get("ETag")
		f.contains("the view", f.get(2, path, "X-Scope-OrgID", "team"), "200 ", "Orders")
		f.contains("another tenant's", f.get(4, path), "404 ")
		f.contains("an import at another shard", f.demand(4, http.MethodPost, grafanaRoute, grafanaFile("mean")), `"created"`)

		old := f.leader(placement.First)
		f.kill(old)
		f.await("the next leader", func() bool {
			return f.ask(4, http.MethodPut, path, body, "X-Scope-OrgID", "team", "If-Match", first).code == http.StatusOK
		})
		f.contains("a stale edit", f.ask(4, http.MethodPut, path, body, "X-Scope-OrgID", "team", "If-Match", first), "412 ")

		f.empty(old)
		f.start(old)
		f.awaitReady(old)
		f.contains("a copy", f.get(old, path+"?stale=1h", "X-Scope-OrgID", "team"), "200 ", "Orders")

		f.backUp(1, place)
		folder, _ := f.restoredFolder(place)
		restored := f.addRestored(folder, 1, 0)
		f.await("the restored view", func() bool { return f.get(restored, path, "X-Scope-OrgID", "team").code == http.StatusOK })
		f.contains("the restored import", f.get(restored, "/api/v1/views/Sales"), `"reduce":"mean"`, `"uid":"sales"`)
	})
}
