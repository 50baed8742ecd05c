package shardtest

import (
	"net/http"
	"testing"
	"time"
)

func TestAFailingJobIsAFindingAndALeaderChangeIsNone(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		const rooms, kind = "/kv/docs/rooms", "job-keeps-failing"
		for range 2 {
			f.demand(1, http.MethodPost, rooms, `{"number":"secret"}`)
		}
		f.demand(1, http.MethodPost, rooms+"/_indexes?wait=false", `{"key":{"number":1},"unique":true,"name":"n"}`)
		time.Sleep(75 * time.Second)
		for i := 1; i <= 3; i++ {
			f.contains("the report", f.findings(i), "server warning "+kind, "rooms: build n", "code 11000")
			f.lacksFindings(i, "secret")
		}
		f.demand(1, http.MethodDelete, rooms+"/_indexes/n", "")
		time.Sleep(15 * time.Second)
		f.lacksFindings(1, kind)

		leader := f.leader(1)
		other := leader%3 + 1
		left := other%3 + 1
		for _, gone := range []int{leader, other} {
			f.kill(gone)
			time.Sleep(130 * time.Second)
			f.lacksFindings(left, kind)
		}
	})
}
