package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/transfer"
)

// halvingLink shows what a reader can meet within one request: the server has one of its series for a while.
type halvingLink struct {
	f     *fleet
	line  string
	stops bool
}

func (l halvingLink) RoundTrip(q *http.Request) (*http.Response, error) {
	if q.URL.Path == "/api/v1/write" {
		l.f.demand(1, http.MethodPost, "/api/v1/import/prometheus", l.line)
		for i := 1; i < len(l.f.nodes); i++ {
			l.f.contains("the list", l.f.get(i, gapsPath), "is copying history")
		}
		time.Sleep(2 * time.Second)
		if l.stops {
			return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody}, nil
		}
	}
	return l.f.client.Do(q)
}

// importPair imports two new samples whose sum is 0 from a pipe.
func (f *fleet) importPair(value int, stops bool) error {
	line := fmt.Sprintf("pair{i=\"a\"} %d %d\n", value, time.Now().UnixMilli())
	text := strings.NewReader(fmt.Sprintf("%spair{i=\"b\"} %d\n", line, -value))
	from, err := transfer.OpenLines("-", text, transfer.Exposition, transfer.LineOptions{Now: time.Now()})
	f.must(err)
	to := &transfer.Target{URL: "http://" + f.nodes[1].address + ":7480", HTTP: &http.Client{Transport: halvingLink{f, line, stops}}}
	_, err = transfer.Import(f.t.Context(), from, to, transfer.Options{Gap: true})
	return err
}

// pairRules has enough groups for each of two shards.
func pairRules(t *testing.T, shards ...int) layout {
	var groups []string
	for i := range 6 {
		groups = append(groups, fmt.Sprintf(`{name: g%d, interval: 15s, rules: [{record: r, expr: sum(pair), labels: {g: "%[1]d"}}]}`, i))
	}
	l := rulesOf(t, "eu", strings.Join(groups, ",")+`, {name: a, interval: 15s, rules: [{alert: A, expr: r != 0}]}`)
	l.shards = shards
	return l
}

// importPeriodically meets each phase of the rules, and expects whole results and no gap at a reader.
func (f *fleet) importPeriodically(reader *fleet) {
	for i := range 9 {
		f.must(f.importPair(i+1, false))
		time.Sleep(15 * time.Second)
	}
	reader.wantValue(1, "count(max_over_time(r[1h]) == 0 and count_over_time(r[2m] offset 5s) == 8)", 6)
	reader.contains("the list", reader.get(1, gapsPath), `"gaps":[]`)
}

//test:unraced
func TestRulesNeverRecordHalfOfASmallImport(t *testing.T) {
	withFleet(t, pairRules(t, 1, 2), func(f *fleet) {
		f.share(false)
		f.importPeriodically(f)
		if f.importPair(99, true) == nil {
			f.t.Fatal("the import has not failed")
		}
		f.causesNamed(f.get(3, instant("pair", time.Now())), gap.Import)
		f.causesNamed(f.get(3, instant("other or pair offset 1m", time.Now())))
	})
}

//test:unraced
func TestAPeriodicImportLeavesNoGapInAnotherRegion(t *testing.T) {
	onlyLong(t, true)
	withEUAndUS(t, pairRules(t, 1, 1), layout{}, func(_ *globe, eu, us *fleet) { us.importPeriodically(eu) })
}

//test:unraced
func TestAnImportIsToldToARegionThatWasNeverMet(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us", peers: []string{}}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		w.cut(eu, us, true)
		us.outpost.flags = append(us.outpost.flags, "--region.peers="+w.peers("eu"))
		us.restart(1)
		us.must(us.importDays(1, slowHistory{first: time.Now().Add(-4 * aDay), failAt: -1}))
		us.restart(1)
		w.cut(eu, us, false)
		eu.namesImportUntilWhole()
		eu.contains("with the samples", eu.get(1, gapsPath), "copies into region us")
		time.Sleep(15 * time.Second)
		eu.contains("in the end", eu.get(1, gapsPath), `"gaps":[]`)
	})
}
