package shardtest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/transfer"
)

// slowHistory exports one sample for each day. It fails after some days, and all days but the first take 20 s.
type slowHistory struct {
	first       time.Time
	day, failAt int
}

func (h *slowHistory) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(time.Duration(min(h.day, 1)) * 20 * time.Second)
	if h.day == h.failAt {
		return nil, io.ErrUnexpectedEOF
	}
	line := fmt.Sprintf(`{"metric":{"__name__":"old"},"values":[1],"timestamps":[%d]}`+"\n", h.first.AddDate(0, 0, h.day).UnixMilli())
	h.day++
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(line))}, nil
}

// importDays imports three days at a node.
func (f *fleet) importDays(i int, h slowHistory) error {
	selectors, _ := transfer.ParseSelectors([]string{"old"})
	days := transfer.Filter{Start: h.first, End: h.first.Add(2 * aDay), Selectors: selectors}
	from, err := transfer.OpenVictoria("http://127.0.0.250", &http.Client{Transport: &h}, nil, days, false)
	if err == nil {
		to := &transfer.Target{URL: "http://" + f.nodes[i].address + ":7480", HTTP: &f.client}
		_, err = transfer.Import(f.t.Context(), from, to, transfer.Options{Gap: true})
	}
	return err
}

//test:unraced
func TestAnImportIsAGapUntilItHasEnded(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		first := time.Now().Add(-4 * aDay)
		all := instant("old[9d]", time.Now())
		for failAt, want := range [][]gap.Cause{nil, {gap.Import}} {
			if f.importDays(2, slowHistory{first: first, failAt: failAt}) == nil {
				f.t.Fatal("the import has not failed")
			}
			time.Sleep(5 * time.Second) // Shard 2 copies the list.
			f.causesNamed(f.get(2, all), want...)
		}
		f.contains("the rest", f.get(2, all), `"infos"`, "stopped before its end")
		f.causesNamed(f.get(2, instant("old", first)))
		ended := make(chan error)
		go func() { ended <- f.importDays(2, slowHistory{first: first, failAt: -1}) }()
		time.Sleep(time.Second)
		f.restart(1)
		f.contains("meanwhile", f.get(1, all), `"warnings"`, "still copying")
		f.causesNamed(f.get(1, all, orgIDHeader, "other"))
		f.causesNamed(f.get(1, instant("other[9d]", time.Now())))
		f.must(<-ended)
		time.Sleep(5 * time.Second)
		f.causesNamed(f.get(2, all))
	})
}

//test:unraced
func TestARecordingWaitsForAnImportThroughARestartOfItsCluster(t *testing.T) {
	l := rulesOf(t, "eu", `{name: g, rules: [{record: r, expr: 'sum(count_over_time(old[9d]))'}]}`)
	l.shards = []int{3}
	withFleet(t, l, func(f *fleet) {
		ended := make(chan error)
		go func() { ended <- f.importDays(2, slowHistory{first: time.Now().Add(-4 * aDay), failAt: -1}) }()
		time.Sleep(7 * time.Second)
		f.restart(1, 2, 3)
		f.must(<-ended)
		time.Sleep(15 * time.Second)
		f.wantValue(1, "min_over_time(r[1h])", 3)
		f.wantValue(1, "count_over_time(r[45s] offset 5s)", 45/5)
		f.contains("the list", f.get(1, "/api/v1/gaps"), `"gaps":[]`)
	})
}
