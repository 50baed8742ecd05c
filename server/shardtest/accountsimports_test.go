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

// importsFrom is the first seed of the stories in which an import into one of two regions is interrupted, and then repeated.
const importsFrom = 300_001

// importSteps happen while the first run waits for its source.
var importSteps = []storyMove{
	{"an import waits", 1, func(s *story) { s.live(8 * storyRound) }},
	{"crash in an import", 1, func(s *story) { s.crashRegion(func() {}) }},
	{"cut the regions in an import", 1, func(s *story) { s.cutRegions(func() {}) }},
	{"overflow a queue in an import", 1, func(s *story) { s.cutRegions(s.overflowQueue) }},
}

// bookedDays is a source that exports one day of bookings for each value that it gets. It fails at nil.
type bookedDays chan []*booking

func (days bookedDays) RoundTrip(q *http.Request) (*http.Response, error) {
	var lines strings.Builder
	select {
	case day := <-days:
		for _, b := range day {
			fmt.Fprintf(&lines, `{"metric":{"__name__":"m","g":%q,"i":%q},"values":[%s],"timestamps":[%d]}`+"\n", b.group, b.name, b.value, b.time)
		}
	case <-q.Context().Done():
	}
	if lines.Len() == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(lines.String()))}, nil
}

func playImports(t *testing.T, s *story) {
	l := s.ruled(t, layout{flags: []string{tinyQueue}, options: cacheAll}, storyRules+steadyRules)
	withRegions(t, atlas{reference: true, sites: []site{{name: "eu", layout: l}, {name: "us", layout: l}}}, func(w *globe) {
		defer s.open(w.region("eu"))()
		time.Sleep(15 * time.Second) // The regions meet.
		s.everywhere(func(int) { s.paused(time.Time{}) })
		s.playSteadily(storyMove{name: "interrupt and repeat an import", do: (*story).importTwice})
	})
}

func (s *story) importTwice() {
	s.mayOpen(gap.Import, gap.Owed)
	s.mayLose(gap.Import)
	var first, second []*booking
	s.in(s.fleets()[1], func() {
		first = s.oldDays("import", 5*aDay)
		second = s.oldDays("import", 4*aDay)
	})
	s.tellReference(first)
	run := func(meanwhile func(), last []*booking) error {
		days, ended := make(bookedDays, 2), make(chan error, 1)
		times := transfer.Filter{Start: time.UnixMilli(first[0].time), End: time.UnixMilli(second[0].time)}
		from, err := transfer.OpenVictoria("http://127.0.0.250", &http.Client{Transport: days}, nil, times, false)
		s.must(err)
		into := s.fleets()[1] // overflowQueue acts there
		go func() { ended <- into.importAt(1, from) }()
		days <- first
		s.live(storyRound)
		meanwhile()
		s.glance()
		days <- last
		return <-ended
	}
	for _, b := range second {
		b.excuse = "the running import has not seen it"
	}
	if run(func() { s.take("step", s.draw(importSteps)) }, nil) == nil {
		s.t.Fatal("WRONG: the import has not failed")
	}
	s.tellReference(second)
	s.live(oneOf(s.random, namedWithin, gap.ReopenWithin+storyRound))
	for _, b := range second { // The gap of a stopped import covers all times that are left.
		b.excuse = ""
		b.lost = true
	}
	s.review()
	s.must(run(func() {}, second))
	s.watch()
	s.settle(func() { s.live(storyRound) })
	delete(s.books.causes, gap.Import)
}
