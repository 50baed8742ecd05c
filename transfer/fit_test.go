package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func nthDay(n int) int64 { return midnight.AddDate(0, 0, n).UnixMilli() }

// daily has a part for each day, with the day's first and last millisecond.
type daily struct {
	made
	before func(day int, r *run)
}

func (d *daily) Read(_ context.Context, p Part, to Sink) error {
	var n int
	if _, err := fmt.Sscanf(p.Name, "part-%d", &n); err != nil {
		return err
	}
	d.before(n, to.(*run))
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", "a"))
	b.AddSample(nthDay(n), 0, 1)
	b.AddSample(nthDay(n+1)-1, 0, 1)
	return to.Batch(&b)
}

// sizedServer confirms all samples, and tells the outlook of a script.
type sizedServer struct {
	to      *Target
	state   string
	refuses int // the status of each question, or 0
	script  func(s *sizedServer, o *sizeOutlook)
	fails   func() bool // may be nil
	source  daily

	mu     sync.Mutex
	writes int
	waited time.Duration
}

func newSizedServer(t *testing.T, script func(*sizedServer, *sizeOutlook)) *sizedServer {
	s := &sizedServer{script: script, state: filepath.Join(t.TempDir(), "state"), source: daily{made{parts: 5}, func(int, *run) {}}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.to = &Target{URL: server.URL, HTTP: server.Client(), Sleep: func(_ context.Context, d time.Duration) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waited += d
		return nil
	}}
	return s
}

func (s *sizedServer) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := noOutlook()
	o.Limit = "3MiB"
	if s.writes > 0 {
		s.script(s, &o)
	}
	switch route := strings.TrimPrefix(q.URL.Path, "/api/v1/"); {
	case route == "write":
		s.writes++
		for i, n := range []string{"2", "0", "0"} {
			w.Header().Set(writtenHeaders[i], n)
		}
	case route == "import/fit" && s.fails != nil && s.fails():
		http.Error(w, "no leader", http.StatusServiceUnavailable)
	case route == "import/fit" && s.refuses != 0:
		http.Error(w, "the real cause", s.refuses)
	case route == "import/fit":
		_ = json.NewEncoder(w).Encode(map[string]any{"data": o})
	default:
		http.NotFound(w, q)
	}
}

// wantImport looks for texts in the report and its warnings.
func (s *sizedServer) wantImport(t *testing.T, samples, warnings int, texts ...string) {
	t.Helper()
	var out strings.Builder
	warn := func(text string) { warnings--; out.WriteString(text) }
	report, err := Import(t.Context(), &s.source, s.to, Options{Fit: true, State: s.state, Warn: warn})
	if err == nil {
		err = report.WriteText(&out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the report lacks %q:\n%s", text, &out)
		}
	}
	if err != nil || report.Samples != samples || warnings != 0 {
		t.Errorf("%v; want %d samples and %d more warnings:\n%s", err, samples, warnings, &out)
	}
}

// afterCompaction gives an outlook once the import has waited. Until then nothing seems to fit.
func afterCompaction(change func(*sizeOutlook)) func(*sizedServer, *sizeOutlook) {
	return func(s *sizedServer, o *sizeOutlook) {
		if s.waited < time.Minute {
			o.Compacting, o.DueBefore = 5, nthDay(5)
		} else {
			change(o)
		}
	}
}

func TestAnImportThatFitsOnceCompactedSaysNothing(t *testing.T) {
	newSizedServer(t, afterCompaction(func(*sizeOutlook) {})).wantImport(t, 10, 0, "lost        nothing")
}

func TestAnImportShowsWhyItsQuestionWasRefused(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound} {
		s := newSizedServer(t, func(*sizedServer, *sizeOutlook) {})
		s.refuses = status
		s.wantImport(t, 10, 1, "not known whether the import fits", "the real cause")
	}
}

func TestOnlyARestrictionClosesAQuestion(t *testing.T) {
	for _, c := range []struct {
		status int
		text   string
		closed bool
	}{
		{403, "restricted", true}, {400, `{"error":"unknown parameter \"extra_label\"; this request accepts none"}`, true},
		{400, "a bad series", false}, {404, "no such path", false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.text, c.status) }))
		t.Cleanup(server.Close)
		err := (&Target{URL: server.URL, HTTP: server.Client()}).ask(t.Context(), "gaps", nil, nil)
		if errors.As(err, new(closedError)) != c.closed || !strings.Contains(fmt.Sprint(err), c.text) {
			t.Errorf("%d %s: %T %[3]v", c.status, c.text, err)
		}
	}
}

func TestOnlyFailuresInARowEndTheWait(t *testing.T) {
	s := newSizedServer(t, afterCompaction(func(*sizeOutlook) {}))
	s.fails = func() bool { return s.waited/fitEvery%fitTries > 0 }
	s.wantImport(t, 10, 0, "lost        nothing")
	s = newSizedServer(t, afterCompaction(func(*sizeOutlook) {}))
	s.fails = func() bool { return s.waited > 0 }
	s.wantImport(t, 10, 1, "not known whether the import fits")
}

func TestAnImportDoesNotClaimDroppedDays(t *testing.T) {
	s := newSizedServer(t, nil)
	s.script = afterCompaction(func(o *sizeOutlook) {
		if s.writes == 5 { // The next write reopens the days.
			o.DroppedBefore = nthDay(2)
		}
	})
	s.wantImport(t, 6, 0, "4 (dropped_for_size)", "retention.size=3MiB", "before 2025-06-07T")
	s.wantImport(t, 10, 0, "lost        nothing")
}

func TestAResumedImportKnowsThatItsDaysAreDue(t *testing.T) {
	s := newSizedServer(t, afterCompaction(func(o *sizeOutlook) { o.DueBefore, o.Grace = nthDay(3), true }))
	s.wantImport(t, 10, 0, "6 (does_not_fit)", "when retention.grace ends")
	s.wantImport(t, 0, 0, "5 done before", "(does_not_fit)")
	s.mu.Lock()
	s.script = func(s *sizedServer, o *sizeOutlook) { // The grace has ended before the size was raised.
		if s.writes == 5 {
			o.DroppedBefore = nthDay(3)
		}
	}
	s.mu.Unlock()
	s.wantImport(t, 10, 0, "lost        nothing")
}

func TestAReopenedDayDoesNotHideItsDrop(t *testing.T) {
	s := newSizedServer(t, func(s *sizedServer, o *sizeOutlook) {
		if s.writes == 3 {
			o.DroppedBefore = nthDay(1)
		}
	})
	s.source.before = func(day int, r *run) {
		if day == 3 {
			r.fit.next = time.Time{}
		}
	}
	s.wantImport(t, 8, 0, "2 (dropped_for_size)")
}

func TestAnImportWarnsOfWhatItCannotCount(t *testing.T) {
	for want, change := range map[string]func(*sizeOutlook){
		"older history does not":        func(o *sizeOutlook) { o.DueBefore = nthDay(0) },
		"has not compacted the samples": func(o *sizeOutlook) { o.Compacting, o.DueBefore = 1, nthDay(5) },
		"shard 2 is unreachable":        func(o *sizeOutlook) { o.Unknown = "shard 2 is unreachable" },
	} {
		newSizedServer(t, afterCompaction(change)).wantImport(t, 10, 1, want, "lost        nothing")
	}
}

func TestRefusedSamplesAreNotLostTwice(t *testing.T) {
	c := newCounts("", "")
	c.confirm(hours{nthDay(0): {4, 1, 0}, nthDay(1): {3, 1, 1}}, [3]int{3, 1, 1})
	if got := c.takeHours(); len(got.before(nthDay(1))) > 0 || got.total() != 5 {
		t.Errorf("confirmed: %v", got)
	}
}
