package shardtest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/s3test"
)

//test:unraced
func TestDownsamplingAfterTheArchiveKeepsItsDays(t *testing.T) {
	withArchive(t, layout{shards: []int{1, 1}, file: "retention: {grace: 0s}"}, func(f *fleet, _ *s3test.Server) {
		says := func(node int, method, path, body, want string) {
			f.t.Helper()
			if got := f.demand(node, method, path, body).body; !strings.Contains(got, want) {
				f.t.Errorf("%s at node %d lacks %s: %s", path, node, want, got)
			}
		}
		f.write(1, hourlyLines("old", 30, pastDay(9))+hourlyLines("old", 30, pastDay(8))+presentLine())
		f.finishDays(1, 2)
		f.awaitEmptyDisks(1, 2)
		const policies = "[{resolution: 1h, keep: 3y}, {keep: 4d}]"
		says(1, http.MethodPost, "/api/v1/admin/retention/dry_run", policies, `"longerLifecycle":["raw/: from 1y to 3y"`)

		f.layout.file = "downsample: {widths: '5m,1h'}\nretention: {grace: 0s, policies: " + policies + "}"
		f.restart(1)
		f.restart(2)
		f.demand(1, http.MethodPost, settingsPath, "")
		says(1, http.MethodGet, archiveAuditPath, "", `"varve/raw/"},"Expiration":{"Days":1096}`)
		for _, node := range []int{1, 2} {
			says(node, http.MethodGet, "/api/v1/query?query=sum(count_over_time(old[12d]))", "", `"1440"`)
		}
	})
}
