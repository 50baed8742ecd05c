package transfer

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/series"
)

// gapListener keeps the announcements of an import, and accepts two samples of each of some writes.
type gapListener struct {
	heard   []url.Values
	accepts int
	seen    []gap.Seen
	away    int // It fails so many announcements after the first one.
}

func (l *gapListener) RoundTrip(q *http.Request) (*http.Response, error) {
	status := http.StatusNoContent
	if strings.HasSuffix(q.URL.Path, "/gaps/import") {
		if len(l.heard) > 0 && l.away > 0 {
			l.away--
			return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
		}
		var seen gap.Seen
		if err := json.NewDecoder(q.Body).Decode(&seen); err != nil {
			return nil, err
		}
		l.heard = append(l.heard, q.URL.Query())
		l.seen = append(l.seen, seen)
	} else if l.accepts--; l.accepts < 0 {
		status = http.StatusForbidden
	}
	written := http.Header{writtenHeaders[0]: {"2"}, writtenHeaders[1]: {"0"}, writtenHeaders[2]: {"0"}}
	return &http.Response{StatusCode: status, Header: written, Body: http.NoBody, Request: q}, nil
}

// run returns the first and the last announcement, which are nil without any.
func (l *gapListener) run(t *testing.T, path, text, state string) (first, last url.Values) {
	t.Helper()
	if path != "-" {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	from, err := OpenLines(path, strings.NewReader(text), JSONLines, LineOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if state != "" {
		asFile(from).bytes = int64(strings.Index(text, "\n") + 1)
	}
	to := &Target{URL: "http://127.0.0.1", HTTP: &http.Client{Transport: l}}
	_, _ = Import(t.Context(), from, to, Options{Gap: true, Connections: 1, State: state}) // The last announcement tells of a failure.
	if len(l.heard) == 0 {
		return nil, nil
	}
	return l.heard[0], l.heard[len(l.heard)-1]
}

func lineOfTimes(name string, from int64, n int) string {
	times := make([]string, n)
	for i := range times {
		times[i] = fmt.Sprint(from + int64(i))
	}
	return fmt.Sprintf(`{"metric":{"__name__":%q},"values":[%[2]s],"timestamps":[%[2]s]}`+"\n", name, strings.Join(times, ","))
}

func TestAFileAnnouncesItsTimesAndMetrics(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lines")
	large := lineOfTimes("b", 100, requestSamplesMax+1) + lineOfTimes("a", 5, 1)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	fmt.Fprint(w, large)
	w.Close()
	for name, c := range map[string]struct{ path, text, want string }{
		"a file":       {path, large, "5 10100 [a b] done"},
		"a pipe":       {"-", large, "100 10099 [b] done"},
		"a cut file":   {path, packed.String()[:packed.Len()-9], "100 10099 [b] failed"},
		"a short pipe": {"-", lineOfTimes("a", 5, 2), "5 6 [a] done"},
	} {
		l := &gapListener{accepts: 9}
		first, last := l.run(t, c.path, c.text, "")
		if got := fmt.Sprintf("%s %s %s %s", first.Get("min"), first.Get("max"), l.seen[0].Names, last.Get("state")); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAGapGrowsThroughARestartOfTheServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := &gapListener{accepts: 9, away: 20}
		_, last := l.run(t, "-", lineOfTimes("b", 100, requestSamplesMax+1)+lineOfTimes("a", 5, 1), "")
		if len(l.heard) < 3 || l.heard[1].Get("state") != "running" || last.Get("state") != "done" {
			t.Errorf("the server has heard %v", l.heard)
		}
	})
}

func TestThousandsOfMetricsAreListed(t *testing.T) {
	for metrics, want := range map[int]int{3000: 3000, 5000: 0} {
		var text strings.Builder
		for i := range metrics {
			text.WriteString(lineOfTimes(fmt.Sprintf("m%0100d", i), 5, 1))
		}
		l := &gapListener{accepts: 1}
		if l.run(t, "-", text.String(), ""); len(l.seen[0].Names) != want {
			t.Errorf("of %d metrics %d are listed", metrics, len(l.seen[0].Names))
		}
	}
}

func TestAFastPipeAnnouncesSeldomAndCoversEachRequest(t *testing.T) {
	for _, step := range []int64{1000, -1000} {
		a := &announcer{file: &survey{pipe: true}, seen: newSeen(), left: []reach{nowhere, nowhere}}
		var news announcement
		announcements := 0
		for i := range int64(2000) {
			var b series.Batch
			b.AddEncodedRow(series.AppendLabels(nil, labels.FromStrings("__name__", "m")))
			b.AddSample(i*step, 0, 1)
			if a.cover(&b) {
				news = a.announce("running", true)
				announcements++
			}
			if !news.times.has(0) || !news.times.has(i*step) {
				t.Fatalf("request %d is outside %v", i, news.times)
			}
		}
		if exact := a.announce("running", false).times; announcements > 70 || exact != nowhere.with(0).with(1999*step) {
			t.Errorf("%d announcements, and then %v", announcements, exact)
		}
	}
}

func TestTheGapOfAPipeGrowsWithItsSamples(t *testing.T) {
	ahead := time.Now().Add(time.Minute).UnixMilli()
	l := &gapListener{accepts: 1}
	first, last := l.run(t, "-", lineOfTimes("a", 5, requestSamplesMax)+lineOfTimes("a", ahead, 1), "")
	if len(l.heard) < 3 || last.Get("state")+last.Get("max") != fmt.Sprint("failed", ahead) || first.Get("id") != last.Get("id") {
		t.Error(l.heard)
	}
}

func TestOnlyTheSameFileEndsItsGap(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lines")
	text := lineOfTimes("a", 1, 2) + lineOfTimes("a", 5, 2)
	source := func(v url.Values) string { return strings.Split(v.Get("id"), "-")[0] }
	_, failed := (&gapListener{accepts: 1}).run(t, path, text, path+".state")
	resumed, done := (&gapListener{accepts: 1}).run(t, path, text, path+".state")
	_, other := (&gapListener{accepts: 2}).run(t, path, strings.ReplaceAll(text, `"a"`, `"b"`), path+".other")
	if failed.Get("min")+failed.Get("max")+resumed.Get("min")+done.Get("state") != "565done" ||
		source(done) != source(failed) || source(other) == source(failed) {
		t.Errorf("failed: %v, resumed: %v, done: %v, another file: %v", failed, resumed, done, other)
	}
}

func TestAnImportStopsWhileItsPipeIsSilent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		silent, producer := io.Pipe()
		defer producer.Close()
		from, err := OpenLines("-", silent, JSONLines, LineOptions{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := from.Read(ctx, Part{}, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestAnEndlessPipeOfCurrentSamplesIsASender(t *testing.T) {
	for age, wantGap := range map[time.Duration]bool{0: false, 2 * time.Minute: false, time.Hour: true} {
		bubble.Test(t, func(t *testing.T) {
			pipe, producer := io.Pipe()
			go func() {
				for _, name := range "abcdef" { // more than the reader buffers
					fmt.Fprint(producer, lineOfTimes(string(name), time.Now().Add(-age).UnixMilli(), requestSamplesMax))
				}
				time.Sleep(gap.ShortImport + 2*announceEvery + time.Second)
				producer.Close()
			}()
			from, err := OpenLines("-", pipe, JSONLines, LineOptions{})
			if err != nil {
				t.Fatal(err)
			}
			l := &gapListener{accepts: 9}
			to := &Target{URL: "http://127.0.0.1", HTTP: &http.Client{Transport: l}}
			if _, err := Import(t.Context(), from, to, Options{Gap: true, Connections: 1}); err != nil {
				t.Fatal(err)
			}
			hasGap := func(v url.Values) bool { return v.Get("min") != fmt.Sprint(nowhere.min) }
			if !hasGap(l.heard[0]) || hasGap(l.heard[len(l.heard)-2]) != wantGap {
				t.Errorf("with samples of the age %s the server has heard %v", age, l.heard)
			}
		})
	}
}
