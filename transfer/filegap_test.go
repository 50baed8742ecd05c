package transfer

import (
	"bytes"
	"compress/gzip"
	"context"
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

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
)

// gapListener keeps the announcements of an import, and accepts two samples of each of some writes.
type gapListener struct {
	heard   []url.Values
	accepts int
}

func (l *gapListener) RoundTrip(q *http.Request) (*http.Response, error) {
	status := http.StatusNoContent
	if strings.HasSuffix(q.URL.Path, "/gaps/import") {
		l.heard = append(l.heard, q.URL.Query())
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
		"a file":       {path, large, `5{__name__=~"a|b"}done`},
		"a pipe":       {"-", large, fmt.Sprint(gap.Earliest, "done")},
		"a cut file":   {path, packed.String()[:packed.Len()-9], fmt.Sprint(gap.Earliest, "failed")},
		"one request":  {path, lineOfTimes("a", 5, requestSamplesMax-1), `5{__name__=~"a"}done`},
		"a short pipe": {"-", lineOfTimes("a", 5, 2), `5{__name__=~"a"}done`},
		"no history":   {"-", lineOfTimes("a", time.Now().UnixMilli(), requestSamplesMax+1), fmt.Sprint(gap.Earliest, "done")},
	} {
		first, last := (&gapListener{accepts: 9}).run(t, c.path, c.text, "")
		if got := first.Get("min") + first.Get("match") + last.Get("state"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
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
	for age, wantGap := range map[time.Duration]bool{0: false, time.Hour: true} {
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
			hasGap := func(v url.Values) bool { return v.Get("min") == fmt.Sprint(gap.Earliest) }
			if !hasGap(l.heard[0]) || hasGap(l.heard[len(l.heard)-2]) != wantGap {
				t.Errorf("with samples of the age %s the server has heard %v", age, l.heard)
			}
		})
	}
}
