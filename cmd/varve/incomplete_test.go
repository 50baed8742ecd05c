package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCommandsFailOnIncompleteAnswers(t *testing.T) {
	const gone = "2026-01-01..2026-01-03"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Varve-Samples-Gone", gone)
		warning, _ := json.Marshal(r.FormValue("query"))
		fmt.Fprintf(w, `{"status":"success","warnings":[%s],"data":{"resultType":"scalar","result":[1,"42"]}}`, warning)
	}))
	defer s.Close()
	if code, stdout, stderr := ask(t, "export", "--url="+s.URL); code != 1 || stdout == "" || !strings.Contains(stderr, gone) {
		t.Errorf("export: exit code %d: %s%s", code, stdout, stderr)
	}
	for warning, want := range map[string]int{
		"PromQL warning: g cannot be computed in full: samples are gone for " + gone:                    1,
		"incomplete answer: a day is damaged and left out":                                              1,
		"no majority of the cluster's nodes can be reached: this answer may lack what came in the last": 1,
		"PromQL warning: quantile value should be between 0 and 1, got 2 (1:10)":                        0,

		"PromQL warning: rate is approximate, as its steps fall between the ends of windows of 5m: samples are gone for " + gone: 1,
	} {
		if code, stdout, stderr := ask(t, "query", "--url="+s.URL, warning); code != want || !strings.Contains(stdout, "42") {
			t.Errorf("%s: exit code %d, want %d: %s%s", warning, code, want, stdout, stderr)
		}
	}
}
