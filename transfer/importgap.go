package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

const (
	// announceEvery is well within gap.StallAfter. It also bounds one request.
	announceEvery = 5 * time.Second
	// announceTries bridge an election.
	announceTries = 4
	// growthTries bridge the restart of a server that has listed the gap. The samples have to wait for it anyway.
	growthTries = 60
	// After exactGrowths in quick succession, the gap grows ahead of the requests by one in aheadShare of its length.
	exactGrowths, aheadShare = 16, 8
)

// timed is a Source that knows its times before it reads. For files, see filegap.go.
type timed interface {
	// extent returns the times that a part can have, and matchers that hold for all series of the source.
	extent(Part) (reach, []*labels.Matcher)
}

func (r *remoteRead) extent(p Part) (reach, []*labels.Matcher) {
	return reach{p.from, p.to}, r.filter.common()
}

func (v *victoria) extent(p Part) (reach, []*labels.Matcher) {
	return reach{p.from, p.to}, v.filter.common()
}

func (p *prometheusTSDB) extent(part Part) (reach, []*labels.Matcher) {
	times := reach{part.from, part.to}
	switch {
	case part.index == partLog, part.index == partDamaged:
		times = nowhere
	case part.index == partHead && !p.headBeginsBy(gap.Earliest):
		times.min = max(times.min, slotOf(p.head))
	}
	return times, slices.DeleteFunc(p.filter.common(), func(m *labels.Matcher) bool { return slices.Contains(p.replica, m.Name) })
}

func (r *Relabelled) extent(p Part) (reach, []*labels.Matcher) {
	from, is := r.Source.(timed)
	if !is {
		return nowhere, nil
	}
	times, matchers := from.extent(p)
	return times, slices.DeleteFunc(matchers, func(m *labels.Matcher) bool {
		return slices.ContainsFunc(r.drops, func(d drop) bool { return d.name == m.Name })
	})
}

// common returns a copy of the filter's only selector, or nil.
func (f Filter) common() []*labels.Matcher {
	if len(f.Selectors) != 1 {
		return nil
	}
	return slices.Clone(f.Selectors[0])
}

// listing is the server's reply to an announcement.
type listing struct {
	Relabels bool // The server may change one of the labels that rules read.
	Regions  bool // Other regions get the samples.

	at time.Time // zero: the server has not listed the gap

	restricted bool // The credentials may not announce an import.
}

// announcer has the server list the times that an import has yet to send as a gap. While the import runs, that gap
// covers only the times and metrics that the import has seen. A nil announcer does nothing.
// The goroutine that reads calls its methods.
type announcer struct {
	to      *Target
	source  string // the same for all runs that end each other's gaps
	match   string
	file    *survey // nil for another source
	whole   reach
	left    []reach  // from each part on, without the parts that an earlier run has done
	stop    func()   // nil before the first sample
	problem error    // of an announcement that had to precede samples
	run     string   // the id, from the first announcement on
	reads   []string // the labels by which rules select series
	listing listing  // of the gap's last growth

	mu      sync.Mutex
	part    int
	seen    seen
	told    reach // the seen times of the last announcement
	growths int   // of those times, since the last repetition
}

// announcement is one report to the server.
type announcement struct {
	state string
	times reach // those that are left, or all times of an import that is done
	seen  gap.Seen
}

// newAnnouncer returns nil if the times of the parts are not known.
func newAnnouncer(from Source, parts []Part, s *state, to *Target) *announcer {
	source, is := from.(timed)
	if !is {
		return nil
	}
	a := &announcer{to: to, source: from.Name(), seen: newSeen(), whole: nowhere, left: make([]reach, len(parts)+1)}
	a.left[len(parts)] = nowhere
	now := time.Now().UnixMilli()
	for i, p := range slices.Backward(parts) {
		a.left[i] = a.left[i+1]
		times, matchers := source.extent(p)
		times.max = min(times.max, now)
		if times.min > times.max {
			continue
		}
		if len(matchers) > 0 {
			a.match = selectorText(matchers)
		}
		a.whole = a.whole.with(times.min).with(times.max)
		if !s.isDone(p.id()) {
			a.left[i] = a.left[i].with(times.min).with(times.max)
		}
	}
	if a.whole == nowhere {
		return nil
	}
	return a
}

// id returns the hashes of the source and the run. A name may have a secret.
func (a *announcer) id() string {
	if a.run != "" {
		return a.run
	}
	source := a.source
	if a.file != nil {
		source = a.file.source
	}
	a.run = fmt.Sprintf("%x-%x", xxh3.HashString(source), xxh3.HashString(fmt.Sprint(a.whole)))
	return a.run
}

// reached says that the server has confirmed all parts before one.
func (a *announcer) reached(part int) {
	if a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.part = part
	}
}

// include takes a request of a part. The caller holds mu, or the import has not begun.
func (a *announcer) include(b *series.Batch, part int) {
	times := timesIn(b)
	a.seen.include(b, times)
	if a.file != nil {
		a.file.observe(b, times)
		a.left[part] = a.left[part].hull(times)
		a.whole = a.whole.hull(times)
	}
}

// cover takes the next request, and reports whether the server's gap has to grow first.
func (a *announcer) cover(b *series.Batch) (grown bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file.isSender() { // If it brings history after all, the gap begins with that request.
		a.seen = newSeen()
		a.left[a.part] = nowhere
	}
	before := a.seen.bytes
	a.include(b, a.part)
	longer := a.told.hull(a.seen.times) != a.told
	if longer {
		a.growths++
	}
	return !a.file.isSender() && (longer || a.seen.bytes != before)
}

// announce returns what the server has to hear now. Grown says that a request waits for the announcement.
func (a *announcer) announce(state string, grown bool) announcement {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !grown {
		a.growths = 0
	}
	// Each request of a pipe in the order of time has new times. An announcement for each would slow the import.
	if a.growths > exactGrowths {
		a.told = a.seen.times.ahead(a.told, time.Now().UnixMilli())
	} else {
		a.told = a.seen.times
	}
	news := announcement{state, a.left[a.part], gap.Seen{Min: a.told.min, Max: a.told.max, Names: a.seen.names()}}
	if a.file != nil {
		news.seen.Content = fmt.Sprintf("%x", xxh3.HashString(a.file.content))
	}
	switch {
	case state == "done":
		news.times = a.whole
	case a.file.isSender(), a.seen.times == nowhere: // The first requests may have only metadata.
		news.times = nowhere
	case a.file != nil && a.file.pipe && news.times != nowhere:
		news.times = a.told
	}
	return news
}

// ahead returns a reach that covers r and told. Each end at which r exceeds told gets room for further requests.
// That room ends halfway to the present, which most rules read.
func (r reach) ahead(told reach, now int64) reach {
	room := r.max/aheadShare - r.min/aheadShare
	if r.min < told.min {
		told.min = min(r.min, max(r.min, gap.Earliest)-room)
	}
	if r.max > told.max {
		told.max = r.max + min(room, max(now/2-r.max/2, 0))
	}
	return told
}

// open comes before each batch. So an import that cannot read its source leaves no gap.
func (a *announcer) open(ctx context.Context, b *series.Batch) {
	if a == nil {
		return
	}
	grown := a.cover(b)
	if a.stop != nil {
		if !grown || a.problem != nil {
			return
		}
		a.stop() // An older rest must not arrive after this one.
	}
	a.begin(ctx)
}

// begin announces the gap, and repeats that until stop.
func (a *announcer) begin(ctx context.Context) {
	a.listing, a.problem = a.insist(ctx, a.announce("running", true))
	ctx, cancel := context.WithCancel(ctx)
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for sleep(ctx, announceEvery) == nil {
			_, _ = a.tell(ctx, a.announce("running", false), new(listing)) // The server lists the rest as lost if it hears nothing.
		}
	})
	a.stop = func() {
		cancel()
		repeating.Wait()
	}
}

// restrictedError is the server's refusal of credentials with match or labels.
type restrictedError struct{ error }

// refusalOf returns the error of a refused announcement.
func refusalOf(reply *http.Response) error {
	err := statusError(reply)
	if reply.Header.Get(restrict.ClosedHeader) != "" {
		return restrictedError{err}
	}
	return err
}

// close ends the gap, or makes its rest a lost gap. It returns a warning for the report, or nothing.
func (a *announcer) close(ctx context.Context, failed bool) string {
	if a == nil {
		return ""
	}
	failedUnannounced := failed && a.stop == nil
	fileUnread := a.file != nil && !a.file.begun
	if failedUnannounced || fileUnread {
		return ""
	}
	if a.stop != nil {
		a.stop()
	}
	state := "done"
	if failed {
		state = "failed"
	}
	switch _, err := a.insist(ctx, a.announce(state, false)); {
	case errors.As(a.problem, new(restrictedError)):
		a.listing.restricted = true
		return "restricted credentials cannot announce an import, so the results of recording rules may lack these samples"
	case a.problem != nil:
		return fmt.Sprintf("the server did not list the whole import as a gap, so recordings may not have waited, and queries may not have warned: %v", a.problem)
	case err != nil && a.stop != nil && !failed:
		return fmt.Sprintf("the server did not hear of the import's end, and will list a lost gap: run varve gaps forget: %v", err)
	}
	return ""
}

func (a *announcer) insist(ctx context.Context, news announcement) (heard listing, _ error) {
	tries := announceTries
	switch {
	case news.state == "failed", a.problem != nil: // The server may be the cause, so the report does not wait for it.
		tries = 1
	case news.state == "running" && !a.listing.at.IsZero():
		tries = growthTries
	}
	for try := 1; ; try++ {
		again, err := a.tell(ctx, news, &heard)
		if !again || try == tries {
			return heard, err
		}
		if interrupted := a.to.pause(ctx, time.Second); interrupted != nil {
			return heard, err
		}
	}
}

// tell sends an announcement, and reports whether another try may succeed.
func (a *announcer) tell(ctx context.Context, news announcement, heard *listing) (again bool, err error) {
	query := url.Values{"id": {a.id()}, "state": {news.state}, "min": {fmt.Sprint(news.times.min)}, "max": {fmt.Sprint(news.times.max)}}
	query["reads"] = a.reads
	if a.match != "" && len(a.match) <= gap.MatchBytesMax {
		query.Set("match", a.match)
	}
	body, _ := json.Marshal(news.seen) // No field can fail.
	status, err := a.post(ctx, query, body, heard)
	unanswered := status == 0 && !errors.Is(err, connect.ErrForeign)
	return unanswered || status/100 == 5, err
}

// post returns the status 0 without a response. It also runs after an interrupt. No request is cancelled, or it could
// arrive after the next one.
func (a *announcer) post(ctx context.Context, query url.Values, body []byte, heard *listing) (status int, _ error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceEvery)
	defer cancel()
	address := strings.TrimSuffix(a.to.URL, "/") + "/api/v1/gaps/import?" + query.Encode()
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	q.Header.Set("Content-Type", "application/json")
	reply, err := a.to.HTTP.Do(q)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	if reply.StatusCode/100 != 2 {
		return reply.StatusCode, refusalOf(reply)
	}
	heard.at = time.Now()
	_ = json.NewDecoder(io.LimitReader(reply.Body, listBytesMax)).Decode(&struct{ Data any }{heard}) // The gap is listed anyway.
	return reply.StatusCode, nil
}
