package ingest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

// twoHosts is a request in which two hosts give one series of a job two values.
func twoHosts(job string) []byte {
	const resource = `{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}},
		{"key":"host.name","value":{"intValue":%d}}]},"scopeMetrics":[{"metrics":[{"name":"load",
		"gauge":{"dataPoints":[{"timeUnixNano":"1700000000000000000","asInt":%[2]d}]}}]}]}`
	return []byte(`{"resourceMetrics":[` + fmt.Sprintf(resource, job, 1) + "," + fmt.Sprintf(resource, job, 2) + `]}`)
}

func TestTheReportOfMixturesIsBoundedAndEnds(t *testing.T) {
	now := time.Unix(1700000000, 0)
	d := open(t, true, Options{Now: func() time.Time { return now }})
	d.handler.Stores = func(ls series.Labels) bool { return string(ls.Get("job")) != "dropped" }
	send := func(job string) string {
		resp := d.ask(t, "POST", "/api/v1/otlp/v1/metrics", twoHosts(job), "Content-Type", jsonType)
		if resp.StatusCode() != 200 || strings.Count(d.stored(), `{__name__="load"`) != 2 {
			t.Fatalf("a mixture costs samples: %v", resp)
		}
		return string(resp.Body())
	}
	if reply := send("dropped"); reply != "{}" || len(d.handler.Findings()) > 0 {
		t.Errorf("a series that relabeling drops is reported: %s", reply)
	}
	for job := range 3 * mixedJobsMax {
		reply := send(fmt.Sprint(job))
		for _, want := range []string{`"rejectedDataPoints":"0"`, "from several sources", "Set otlp.separate-resources."} {
			if !strings.Contains(reply, want) {
				t.Fatalf("the reply %s lacks %s", reply, want)
			}
		}
	}
	if all := d.handler.Findings(); len(all) != 1 || len(all[0].Details) != mixedJobsMax {
		t.Errorf("got %+v", all)
	}
	now = now.Add(mixtureAgeMax + time.Second)
	if all := d.handler.Findings(); len(all)+len(d.handler.mixtures.byTenant) > 0 {
		t.Errorf("later: %+v", all)
	}
}
