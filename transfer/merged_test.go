package transfer

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series/restrict"
)

func TestAnImportOfATeamCountsMergedSeriesAndWarnsOnce(t *testing.T) {
	for forced, merged := range map[string]int{"part=a": 2, "team=a": 0} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if q.URL.Path != "/api/v1/write" {
				w.Header().Set(restrict.ClosedHeader, "true")
				http.Error(w, "closed", http.StatusForbidden)
				return
			}
			w.Header().Set(remotewrite.HeaderForcedLabels, forced)
			answer(http.StatusNoContent, 1, "")(w)
		}))
		t.Cleanup(server.Close)
		to := &Target{URL: server.URL, HTTP: server.Client()}
		from := &Relabelled{Source: madeWithTimes{&made{parts: 3}}, NoExternalLabels: true}
		from.NoteRules(t.Context(), to, time.Now())
		var warnings []string
		report, err := Import(t.Context(), from, to, Options{Gap: true, Warn: func(text string) { warnings = append(warnings, text) }})
		if err != nil || report.LostTotal() != merged || merged > 0 && !strings.Contains(report.Lost[0].Example, `part="part-`) {
			t.Errorf("%s: %+v, %v", forced, report, err)
		}
		warnings = append(warnings, from.Warnings(t.Context(), to, nil)...)
		if len(warnings) != 1 || strings.Contains(warnings[0], "403") {
			t.Errorf("%s: %q", forced, warnings)
		}
	}
}

// madeWithTimes knows its times, so its import is announced.
type madeWithTimes struct{ *made }

func (madeWithTimes) extent(Part) (reach, []*labels.Matcher) { return reach{min: 0, max: 1}, nil }
