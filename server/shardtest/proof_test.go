package shardtest

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

func TestADrainKeepsADayThatTheReceiverWouldDrop(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.share(false)
		f.writeDays(0, 15)
		horizon := time.Now().Add(-10 * wholeDay).Truncate(wholeDay)
		f.must(f.member(1).DropBefore(f.t.Context(), horizon.UnixMilli()))
		f.await("the drop", func() bool { return f.daysAt(1) == 1 })
		old := instant("m[10d]", horizon)
		want := f.demand(1, http.MethodGet, old, "").body
		f.contains("the old day", want, `"values"`)

		f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		f.awaitSummary(2, "1 of 2 days, waits: ")
		f.contains("the reason", f.sharding(1).Shards[1].Summary,
			horizon.Add(-5*wholeDay).UTC().Format(time.DateOnly), "retention has dropped all before", "exported and deleted")
		time.Sleep(70 * time.Second) // for a map that lowers the hold
		if got := f.demand(1, http.MethodGet, old, "").body; got != want {
			f.t.Errorf("the old day is %s, want %s", got, want)
		}

		f.demand(1, http.MethodPost, fmt.Sprint("/api/v1/admin/tsdb/delete_series?match[]=m&end=", horizon.Unix()), "")
		f.await("the end of the drain", func() bool { return f.atRest(1, 1) })
		f.contains("the new day", f.get(1, instant("count(count_over_time(m[1d]))", time.Now())), `"40"`)
	})
}
