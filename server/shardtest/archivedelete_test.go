package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
	queryapi "github.com/varve-db/varve/query/api"
)

// deleteArchived takes all steps of a deletion, and responds as delete_series would.
func (f *fleet) deleteArchived(i int, query string) response {
	done := response{code: http.StatusNoContent}
	for resume := ""; ; {
		r := f.ask(i, http.MethodPost, archiveDeletePath+"?"+query+resume, "")
		var answer struct{ Data queryapi.ArchiveStep }
		if r.code != http.StatusOK || json.Unmarshal([]byte(r.body), &answer) != nil {
			return r
		}
		if done.body += r.body; answer.Data.Pending {
			done.code = http.StatusAccepted
		}
		if answer.Data.Resume == nil {
			return done
		}
		resume = fmt.Sprint("&resume=", *answer.Data.Resume)
	}
}

// erasing is a server with an archive, and a twin without one.
type erasing struct {
	*fleet
	all   []int
	today time.Time
}

func withErasing(t *testing.T, l layout, test func(e erasing)) {
	l.reference = true
	l.flags = append(l.flags, "--retention.time=100d")
	withFleet(t, bucketed(l, partitionFlags(aDay)...), func(f *fleet) {
		test(erasing{f, []int{1, 2, 3}[:len(f.nodes)-1], time.Now().Truncate(aDay)})
	})
}

// onOneAndThree runs a test on a single node and on a cluster.
func onOneAndThree(t *testing.T, test func(e erasing)) {
	t.Run("one node", func(t *testing.T) { withErasing(t, layout{}, test) })
	t.Run("three nodes", func(t *testing.T) { withErasing(t, layout{shards: []int{3}}, test) })
}

// ago returns the Unix seconds of a time some days before today.
func (e erasing) ago(days float64) int64 { return e.today.Unix() - int64(days*aDay.Seconds()) }

// fill writes and seals a day of the series m{i="0"} and so on.
func (e erasing) fill(daysAgo, series int) {
	var lines strings.Builder
	for i := range series {
		for n := range int64(72) {
			fmt.Fprintf(&lines, "m{i=\"%d\"} %d %d000\n", i, n*int64(i+1), e.ago(float64(daysAgo))+60+n*1200)
		}
	}
	e.both(1, http.MethodPost, "/api/v1/import/prometheus", lines.String())
	e.finishDays(append([]int{reference}, e.all...)...)
}

func (e erasing) awaitArchived() {
	for until := time.Now().Add(15 * time.Minute); e.storesBetween(time.Time{}, e.today.Add(-2*aDay), e.all...); time.Sleep(time.Second) {
		if time.Now().After(until) {
			e.t.Fatalf("old days stay on the disks: %s", e.get(1, "/api/v1/status/archive").body)
		}
	}
}

// erase deletes at the twin too, and returns the responses of all steps.
func (e erasing) erase(query string) string {
	e.t.Helper()
	e.demand(reference, http.MethodPost, plainDeletePath+"?"+query, "")
	r := e.deleteArchived(slices.Max(e.all), query)
	if r.code != http.StatusNoContent {
		e.t.Fatalf("the deletion of %s: %s", query, r)
	}
	return r.body
}

// wantTwin compares the samples and windows of a node with the twin's.
func (e erasing) wantTwin(f *fleet, i int) {
	e.t.Helper()
	e.wantEqual(f, i, instant("m[90d]", e.today), e.windows())
}

func (e erasing) windows() string {
	return ranged("sum_over_time(m[6h])", e.today.Add(-90*aDay), e.today, 6*time.Hour) + "&max_source_resolution=1h"
}

func (e erasing) wantEqual(f *fleet, i int, paths ...string) {
	e.t.Helper()
	for _, path := range paths {
		var got, want struct {
			Data struct{ Result json.RawMessage }
		}
		e.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, path, "").body), &got))
		e.must(json.Unmarshal([]byte(e.demand(reference, http.MethodGet, path, "").body), &want))
		if a, b := got.Data.Result, want.Data.Result; string(a) != string(b) {
			e.t.Fatalf("%s at %s has %d bytes, and at the twin %d:\n%.600s\n%.600s", path, f.nodes[i].name, len(a), len(b), a, b)
		}
	}
}

// wantNoReturn compares all nodes with the twin, also after attach, and an empty server that attaches the bucket.
func (e erasing) wantNoReturn() {
	e.t.Helper()
	e.demand(1, http.MethodPost, archiveAttachPath, "")
	for _, i := range e.all {
		e.wantTwin(e.fleet, i)
	}
	empty := e.outsider(e.t.TempDir(), aDay, "--retention.time=100d")
	defer empty.stopAll()
	empty.demand(reference, http.MethodPost, archiveAttachPath, "")
	e.wantTwin(empty, reference)
}

// holdRequest holds the n-th request to the bucket from now on. A HEAD does not count, because each node sends one every minute.
func (e erasing) holdRequest(n int) (held func() bool, release func()) {
	var count atomic.Int64
	released := make(chan struct{})
	e.bucket.Set(s3test.Faults{Before: func(r *http.Request) {
		if r.Method != http.MethodHead && count.Add(1) == int64(n) {
			<-released
		}
	}})
	return func() bool { return count.Load() >= int64(n) }, sync.OnceFunc(func() { close(released) })
}

// requestStride is 1 with VARVE_LONG, so that a test meets each request to the bucket.
func requestStride(usual int) int {
	if seeds.Long() {
		return 1
	}
	return usual
}

func TestDeletionsMeetTheArchive(t *testing.T) {
	withErasing(t, layout{}, func(e erasing) {
		for day := 4; day < 8; day++ {
			e.fill(day, 4)
		}
		e.awaitArchived()
		e.fill(1, 5)
		plain := func(query string) response { return e.ask(1, http.MethodPost, plainDeletePath+"?"+query, "") }
		e.contains("a plain deletion", plain("match[]=m"), "409", "nothing is deleted", "varve archive delete")
		e.contains("the preview", e.get(1, "/api/v1/admin/deletions/preview?match[]=m"), fmt.Sprintf(`"archivedBefore":%d000`, e.ago(3)))
		e.wantTwin(e.fleet, 1)
		e.both(1, http.MethodPost, plainDeletePath+"?match[]=m&extra_label=i=4", "")

		e.bucket.Set(s3test.Faults{Away: true})
		e.contains("a deletion without the bucket", plain("match[]=m"), "503", "nothing is deleted")
		e.both(1, http.MethodPost, fmt.Sprint(plainDeletePath, "?match[]=m&start=", e.ago(2)), "")

		e.bucket.Set(s3test.Faults{Delay: 400 * time.Millisecond})
		if steps := e.erase("match[]=m&extra_label=i=0"); strings.Count(steps, `"resume"`) < 2 {
			t.Errorf("a slow deletion takes one step for all days: %s", steps)
		}
		e.bucket.Set(s3test.Faults{})
		part := fmt.Sprintf(`match[]=m{i=~"1|2"}&start=%d&end=%d`, e.ago(6.3), e.ago(5.3))
		e.contains("a part of two days", e.erase(part), `"days":2,"samples":144,`)
		uploads := e.bucket.Count(http.MethodPut)
		if e.erase(part); e.bucket.Count(http.MethodPut) != uploads {
			t.Error("a repeated deletion uploads again")
		}
		e.erase(fmt.Sprint("match[]=m&start=", e.ago(4)))
		e.wantNoReturn()

		var both sync.WaitGroup
		e.bucket.Set(s3test.Faults{Delay: time.Millisecond})
		both.Go(func() { e.erase(`match[]=m{i="1"}`) })
		e.erase(`match[]=m{i="2"}`)
		both.Wait()
		e.wantNoReturn()
	})
}

func TestArchiveDeletionTakesWhatTheRetentionHides(t *testing.T) {
	withErasing(t, layout{}, func(e erasing) {
		e.fill(10, 3)
		e.awaitArchived()
		e.layout.file = `retention: {policies: [{match: '{i="0"}', keep: 5d}]}`
		e.restart(1)
		e.contains("a plain deletion", e.ask(1, http.MethodPost, plainDeletePath+`?match[]=m{i="0"}`, ""), "409")
		e.erase(`match[]=m{i="0"}`)
		e.layout.file = ""
		e.restart(1)
		e.wantNoReturn()

		e.layout.file = `retention: {policies: [{resolution: raw, keep: 5d}]}`
		e.restart(1)
		for _, key := range e.bucket.Keys() {
			if strings.Contains(key, "/raw/") { // as a lifecycle rule does
				e.bucket.Remove(key)
			}
		}
		e.contains("a day without samples", e.erase(`match[]=m{i="1"}`), `"days":1,"samples":0,"windows":24`)
		e.wantEqual(e.fleet, 1, e.windows())
	})
}

func TestDeletionDuringAnUpload(t *testing.T) {
	onOneAndThree(t, func(e erasing) {
		codes := map[int]int{}
		for n := 1; codes[http.StatusConflict] < 2; n += requestStride(4) {
			held, release := e.holdRequest(n)
			defer release()
			e.fill(3+n, 2)
			e.await("the request", func() bool { return held() || !e.storesBetween(time.Time{}, e.today, e.all...) })
			// Every other deletion takes the whole day, so that no later upload follows.
			match := []string{`m{i="0"}`, "m"}[n/requestStride(4)%2]
			query := fmt.Sprintf("match[]=%s&end=%d", match, e.ago(float64(2+n)))
			if !held() {
				release()
			}
			r := e.ask(1, http.MethodPost, plainDeletePath+"?"+query, "")
			if codes[r.code]++; r.code == http.StatusConflict {
				e.erase(query)
			} else if e.demand(reference, http.MethodPost, plainDeletePath+"?"+query, ""); r.code != http.StatusNoContent {
				e.t.Fatalf("the deletion at request %d: %s", n, r)
			}
			release()
			time.Sleep(time.Second)
			e.wantTwin(e.fleet, 1)
			e.finishDays(e.all...)
			e.awaitArchived()
		}
		if codes[http.StatusNoContent] == 0 {
			e.t.Error("no deletion has met an upload")
		}
		e.wantNoReturn()
	})
}

func TestDayLeavesDuringAPlainDeletion(t *testing.T) {
	withErasing(t, layout{}, func(e erasing) {
		e.fill(5, 1)
		e.awaitArchived()
		uploading, upload := e.holdRequest(1)
		defer upload()
		e.fill(4, 2)
		e.await("the upload", uploading)
		searching, search := e.holdRequest(1)
		defer search()
		result := make(chan response, 1)
		go func() { result <- e.ask(1, http.MethodPost, plainDeletePath+`?match[]=m{i="1"}`, "") }()
		e.await("the search of the older day", searching)
		upload()
		time.Sleep(time.Second)
		search()
		e.contains("the deletion", <-result, "409", "only from the disks")
	})
}

// Each round kills the leader at a later request of a deletion. Another deletion then meets what the kill has left.
func TestArchiveDeletionThroughKills(t *testing.T) {
	onOneAndThree(t, func(e erasing) {
		const requestsMax = 60
		e.fill(4, 2*requestsMax/requestStride(7)+3)
		e.awaitArchived()
		for round, finished := 0, false; !finished; round++ {
			held, release := e.holdRequest(1 + round*requestStride(7))
			defer release()
			query := fmt.Sprintf(`match[]=m{i="%d"}`, 2*round)
			result := make(chan response, 1)
			go func() { result <- e.deleteArchived(1, query) }()
			e.await("the request", func() bool { return held() || len(result) > 0 })
			finished = !held()
			leader := 1
			if len(e.all) > 1 {
				leader = e.leader(1)
			}
			e.kill(leader)
			release()
			e.start(leader)
			e.awaitReady(e.all...)
			<-result
			time.Sleep(5 * time.Second)
			e.erase(fmt.Sprintf(`match[]=m{i="%d"}`, 2*round+1))
			e.erase(query)
			e.wantNoReturn()
		}
	})
}
