package scrape

import (
	"bytes"
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// stepped is a job whose targets the test scrapes, one page at a time.
type stepped struct {
	*scrapeJob
	pool    *memory.Pool
	running *memory.Account
	at      time.Time
	page    []byte
	gzipped bool
}

func newStepped(t *testing.T, limit int64, to Appender, numbers func() Numbers) *stepped {
	c, err := Parse([]byte(job("", "unused:1")), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	s := &stepped{pool: memory.NewPool(limit), running: memory.New(limit, memory.Options{}).Use("test").Lasting(), at: time.Now()}
	r := &session{scraper: New(to, nil, c, Options{Pool: s.pool, Memory: s.running, Numbers: numbers})}
	r.scraper.jobErrors.configure(c)
	r.metrics = newTargetMetrics(r.scraper.options.Registerer, r)
	if s.scrapeJob, err = newScrapeJob(r, c.loaded.ScrapeConfigs[0], 0); err != nil {
		t.Fatal(err)
	}
	s.settings.clients[""] = &http.Client{Transport: s}
	t.Cleanup(s.cancel)
	return s
}

func (s *stepped) RoundTrip(*http.Request) (*http.Response, error) {
	header, body := http.Header{"Content-Type": {"text/plain; version=0.0.4"}}, bytes.NewBuffer(s.page)
	if s.gzipped {
		header.Set("Content-Encoding", "gzip")
		body = new(bytes.Buffer)
		w := gzip.NewWriter(body)
		_, _ = w.Write(s.page) // A buffer takes everything.
		w.Close()
	}
	s.page = nil
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(body)}, nil
}

func (s *stepped) target(name string) (l *loop) {
	for _, found := range s.relabel([]*targetgroup.Group{{Targets: []model.LabelSet{{model.AddressLabel: model.LabelValue(name)}}}}) {
		l = newLoop(s.scrapeJob, found.Target, nil)
	}
	return l
}

func (s *stepped) scrape(l *loop, page []byte) error {
	s.page = page
	s.at = s.at.Add(time.Millisecond)
	l.scrape(s.at)
	return l.target.LastError()
}

const (
	pathLine = "flood{method=\"GET\",path=\"/%097d\"} 1\n"
	nameLine = "# HELP m%[1]d Counts the requests for one path.\n# TYPE m%[1]d gauge\nm%[1]d 1\n"
)

func numberedLines(format string, first, count int) (page []byte) {
	for i := range count {
		page = fmt.Appendf(page, format, first+i)
	}
	return page
}

//test:unraced
func TestCachesAreChargedAsTheHeapGrows(t *testing.T) {
	for name, c := range map[string]struct {
		line           string
		targets, lines int
	}{"values": {pathLine, 1, 30_000}, "names": {nameLine, 1, 30_000}, "like targets": {pathLine, 60, 500}} {
		t.Run(name, func(t *testing.T) {
			s := newStepped(t, 1<<30, nowhere{}, nil)
			before := heaptest.Live()
			var loops []*loop
			for i := range c.targets {
				loops = append(loops, s.target(fmt.Sprint("t", i)))
				for range 2 {
					if err := s.scrape(loops[i], numberedLines(c.line, 0, c.lines)); err != nil {
						t.Fatal(err)
					}
				}
			}
			s.session.scraper.memory.spare.Store(nil)
			heaptest.Expect(t, before, s.pool.SeriesBytes())
			for _, l := range loops {
				l.free()
			}
			slots := len(*s.session.scraper.newest.pages.Load()) * pageSlots
			if left := s.pool.SeriesBytes() - int64(slots*slotBytes); left != 0 || s.running.Held() != 0 {
				t.Errorf("ended targets hold %d bytes, and their scrapes %d", left, s.running.Held())
			}
		})
	}
}

func TestExplodingTargetsFailAlone(t *testing.T) {
	for _, count := range []int{1, 6} {
		s := newStepped(t, 8<<20, nowhere{}, nil)
		steady := s.target("steady")
		var exploding []*loop
		for i := range count {
			exploding = append(exploding, s.target(fmt.Sprint("x", i)))
		}
		var failure error
		for round := range 10 {
			for i, l := range exploding {
				failure = s.scrape(l, numberedLines(pathLine, (i+1)*1e6, 1+600*round))
				if failure != nil && (!errors.Is(failure, errMemory) || l.cache.bytes.kept != 0) {
					t.Fatalf("%v, with a cache of %d bytes", failure, l.cache.bytes.kept)
				}
				pod := s.target("pod")
				err := errors.Join(s.scrape(steady, numberedLines(pathLine, round, 800)), s.scrape(pod, numberedLines(nameLine, 0, 30)))
				if pod.free(); err != nil || s.pool.SeriesBytes() > s.pool.Part(45) {
					t.Fatalf("round %d of %d: %v, and caches hold %d bytes", round, count, err, s.pool.SeriesBytes())
				}
			}
		}
		if err := s.scrape(exploding[count-1], []byte("mended 1\n")); failure == nil || err != nil {
			t.Errorf("the largest page: %v; a small one after it: %v", failure, err)
		}
	}
}

func TestLongLinesTakeLittleMemory(t *testing.T) {
	const lines = 3000
	s := newStepped(t, 1<<30, nowhere{}, nil)
	var page []byte
	for i := range lines {
		page = fmt.Appendf(page, "container_%d{id=\"%x\",image=\"%0250d\"} 1\n", i/60, sha512.Sum512([]byte{byte(i % 60)}), 0)
	}
	if err := s.scrape(s.target("t"), page); err != nil || s.pool.SeriesBytes() > 110*lines {
		t.Errorf("error %v, and %d bytes for each line", err, s.pool.SeriesBytes()/lines)
	}
}

func TestCachesLeaveRoomForTheirSeries(t *testing.T) {
	const lines = 200
	s := newStepped(t, 8<<20, nowhere{}, nil)
	first, page := s.target("first"), numberedLines(pathLine, 0, lines)
	for l, i := first, 0; s.scrape(l, page) == nil; l, i = s.target(fmt.Sprint("t", i)), i+1 {
		s.pool.Holder(indexHolder).Add(lines * indexBytes)
	}
	if percent := s.pool.SeriesBytes() / s.pool.Part(1); percent < 40 || percent > 46 {
		t.Errorf("the first target fails when caches and series hold %d %%", percent)
	}
	if err := s.scrape(first, page); err != nil {
		t.Error("a repeated page:", err)
	}
}

func TestAPageIsChargedAsItIsRead(t *testing.T) {
	s := newStepped(t, 2<<20, nowhere{}, nil)
	for _, line := range []string{"# %d\n", "# %0400d\n"} { // The second one is unpacked as a stream.
		for _, s.gzipped = range []bool{false, true} {
			page := numberedLines(line, 1e6, 2<<20/len(fmt.Sprintf(line, 1_000_000)))
			if err := s.scrape(s.target("t"), page); !errors.Is(err, errMemory) {
				t.Errorf("%q, gzipped %t: %v", line, s.gzipped, err)
			}
		}
	}
}

func TestSeriesThatLeaveFreeTheirMemory(t *testing.T) {
	s := newStepped(t, 16<<20, nowhere{}, nil)
	s.pool.Holder("index").Add(s.pool.SeriesMax())
	l := s.target("t")
	for round := range 60 {
		if err := s.scrape(l, numberedLines(pathLine, 500*round, 500)); err != nil {
			t.Fatal(err)
		}
	}
	if held := s.pool.PinnedBytes(); held > 600<<10 {
		t.Errorf("500 series hold %d bytes", held)
	}
}

// floodQuota refuses the metric flood.
type floodQuota struct{ tsdb.Quota }

var floodDetail = strings.Repeat("words ", 100) + "action: drop"

func (floodQuota) Refused(series.TenantID, series.Labels)         {}
func (floodQuota) Describe(series.TenantID, series.Reason) string { return floodDetail }

func (floodQuota) Admit(_ series.TenantID, ls series.Labels, _ int, _ func(int) bool) series.Reason {
	if string(ls.Get(series.MetricName)) == "flood" {
		return series.ReasonTooManyOfMetric
	}
	return ""
}

func TestRefusedSeriesStayInNoCache(t *testing.T) {
	db, err := tsdb.Open(context.Background(), memkv.New(memkv.Options{}), tsdb.Options{Quota: floodQuota{}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	s, stored := newStepped(t, 1<<30, db, numbersOf(db)), &rig{t: t, db: db}
	l := s.target("t")
	for round := range 3 {
		page := fmt.Appendf(numberedLines(pathLine, 0, 100), "good %d\n", round)
		if err := errors.Join(s.scrape(l, page), stored.is("up", 1)(), stored.is("good", float64(round))()); err != nil {
			t.Fatal(err)
		}
		if entries, slots := len(l.cache.entries), l.scraper.newest.liveSlots(); entries != 1 || slots != 1+usualReports {
			t.Fatalf("%d entries and %d slots", entries, slots)
		}
	}
	if r := l.scraper.refusals.get(l.target); r.Samples != 300 || r.Last.All()[0].Detail != floodDetail {
		t.Errorf("the target shows %+v", r)
	}
	s.pool.SetLimit(2 << 20)
	if err := s.scrape(l, append([]byte("good 3\n"), numberedLines(pathLine, 0, 2000)...)); !errors.Is(err, errMemory) {
		t.Fatal(err)
	}
	if err := errors.Join(stored.is("up", 0)(), stored.is("good", staleNaN)()); err != nil {
		t.Error("after a page that is too large:", err)
	}
}
