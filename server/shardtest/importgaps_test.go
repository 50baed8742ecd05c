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
	days := transfer.Filter{Start: h.first, End: h.first.Add(2 * aDay)}
	from, err := transfer.OpenVictoria("http://127.0.0.250", &http.Client{Transport: &h}, nil, days, false)
	if err != nil {
		return err
	}
	return f.importAt(i, from)
}

func (f *fleet) importAt(i int, from transfer.Source) error {
	to := &transfer.Target{URL: "http://" + f.nodes[i].address + ":7480", HTTP: &f.client}
	_, err := transfer.Import(f.t.Context(), from, to, transfer.Options{Gap: true})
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
		f.contains("meanwhile", f.get(1, all), `"warnings"`, "is copying history")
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

//test:unraced
func TestTheGapOfAnImportCoversRelabelledSeries(t *testing.T) {
	l := layout{shards: []int{1}, file: "write_relabel_configs: [{source_labels: [__name__], regex: old, target_label: __name__, replacement: new}]"}
	withFleet(t, l, func(f *fleet) {
		_ = f.importDays(1, slowHistory{first: time.Now().Add(-4 * aDay), failAt: 1})
		f.causesNamed(f.get(1, instant("new[9d]", time.Now())), gap.Import)
	})
}

// namesImportUntilWhole expects each answer with only some of the three days to name the import.
func (f *fleet) namesImportUntilWhole() {
	f.t.Helper()
	for range 1000 {
		r := f.get(len(f.nodes)-1, instant("count_over_time(old[9d])", time.Now()))
		if strings.Contains(r.body, `"3"]`) {
			return
		}
		if strings.Contains(r.body, `"value"`) && !strings.Contains(r.header.Get(gap.Header), "cause=import") {
			f.t.Fatalf("an answer has half an import, and does not say so: %s", r)
		}
		time.Sleep(100 * time.Millisecond)
	}
	f.t.Fatal("the import has not come")
}

//test:unraced
func TestAnotherRegionWaitsForAnImport(t *testing.T) {
	for name, shape := range regionShapes {
		t.Run(name, func(t *testing.T) {
			onlyLong(t, name != "single")
			l := rulesOf(t, "eu", `{name: g, rules: [{record: r, expr: 'sum(count_over_time(old[9d]))'}]}`)
			l.shards = shape[0]
			withEUAndUS(t, l, layout{shards: shape[1]}, func(_ *globe, eu, us *fleet) {
				ended := make(chan error, 1)
				go func() { ended <- us.importDays(1, slowHistory{first: time.Now().Add(-4 * aDay), failAt: -1}) }()
				time.Sleep(7 * time.Second)
				eu.restart(1)
				eu.namesImportUntilWhole()
				eu.must(<-ended)
				time.Sleep(15 * time.Second)
				eu.causesNamed(eu.get(1, instant("old[9d]", time.Now())))
				if len(l.shards) < 2 { // Further shards record at once.
					eu.wantValue(1, "min_over_time(r[1h])", 3)
					eu.contains("the list", eu.get(1, gapsPath), `"gaps":[]`)
				}
			})
		})
	}
}

//test:unraced
func TestAnImportInACutIsToldBeforeItsSamples(t *testing.T) {
	withEUAndUS(t, layout{}, layout{}, func(w *globe, eu, us *fleet) {
		w.cut(eu, us, true)
		us.must(us.importDays(1, slowHistory{first: time.Now().Add(-4 * aDay), failAt: -1}))
		us.kill(1)
		us.start(1)
		us.awaitReady(1)
		us.demand(1, http.MethodPost, gapsPath+"/import?id=secret-1&state=running&min=0&max=9999999999999", "", orgIDHeader, "private")
		time.Sleep(3 * time.Second)
		w.cut(eu, us, false)
		eu.namesImportUntilWhole()
		eu.contains("with the samples", eu.get(1, gapsPath), "copies into region us")
		time.Sleep(10 * time.Second)
		eu.contains("in the end", eu.get(1, gapsPath), `"gaps":[]`)
		us.restart(1)
		for range 30 { // The import is told only once.
			time.Sleep(100 * time.Millisecond)
			eu.contains("after a further restart", eu.get(1, gapsPath), `"gaps":[]`)
		}
		if strings.Contains(string(w.crossed(us, eu)), "secret") {
			eu.t.Error("the gap of a tenant that is not shared has left its region")
		}
	})
}

//test:unraced
func TestAnImportLeavesOtherRecordingsAlone(t *testing.T) {
	l := rulesOf(t, "eu", `{name: g, rules: [{record: r, expr: 'sum(last_over_time(web[9d]))'}, {record: s, expr: 'absent(old)'}]}`)
	l.shards = []int{1}
	withFleet(t, l, func(f *fleet) {
		f.write(1, "web 1\n")
		recording := func() {
			f.t.Helper()
			time.Sleep(35 * time.Second)
			f.wantValue(1, "sum(count_over_time(r[20s] offset 1s)) + sum(count_over_time(s[20s] offset 1s))", 8)
			f.contains("the imported metric", f.get(1, instant("count_over_time(old[9d])", time.Now())), "varve import")
			f.causesNamed(f.get(1, instant("r or s or last_over_time(web[9d])", time.Now())))
		}
		first, ended := time.Now().Add(-4*aDay), make(chan error, 1)
		for _, end := range []error{io.ErrUnexpectedEOF, nil} {
			pipe, producer := io.Pipe()
			from, err := transfer.OpenLines("-", pipe, transfer.Exposition, transfer.LineOptions{})
			f.must(err)
			go func() { ended <- f.importAt(1, from) }()
			for i := range int64(12_000) {
				fmt.Fprintln(producer, "old 1", first.UnixMilli()+i)
			}
			recording()
			producer.CloseWithError(end)
			if err := <-ended; end == nil {
				f.must(err)
			} else {
				recording()
			}
		}
		// The range of this import reaches the present, but the import has not seen those times yet.
		first = first.Add(2 * aDay)
		source := &http.Client{Transport: &slowHistory{first: first, failAt: -1}}
		from, err := transfer.OpenVictoria("http://127.0.0.250", source, nil, transfer.Filter{Start: first, End: time.Now()}, false)
		f.must(err)
		go func() { ended <- f.importAt(1, from) }()
		recording()
		f.must(<-ended)
		f.contains("the list", f.get(1, gapsPath), `"gaps":[]`)
	})
}

func TestTheGapOfAnImportObeysTheLimitOfTenants(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, flags: []string{"--tenants.max=2"}}, func(f *fleet) {
		var last response
		for _, name := range []string{"a", "b", "c"} {
			last = f.ask(1, http.MethodPost, gapsPath+"/import?id=p-1&state=failed&min=0&max=5", "", orgIDHeader, name)
		}
		f.contains("the third tenant", last, "403", "tenants.max")
	})
}
