package transfer

import (
	"context"
	"encoding/json"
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
	"github.com/varve-db/varve/series"
)

const (
	// announceEvery is well within gap.StallAfter. It also bounds one request.
	announceEvery = 5 * time.Second
	// announceTries bridge an election.
	announceTries = 4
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
}

// announcer has the server list the times that an import has yet to send as a gap. A nil announcer does nothing.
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

	mu   sync.Mutex
	part int
}

// newAnnouncer returns nil if the times of the parts are not known.
func newAnnouncer(from Source, parts []Part, s *state, to *Target) *announcer {
	source, is := from.(timed)
	if !is {
		return nil
	}
	a := &announcer{to: to, source: from.Name(), whole: nowhere, left: make([]reach, len(parts)+1)}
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

func (a *announcer) rest() reach {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.restLocked()
}

func (a *announcer) restLocked() reach {
	if a.file.isSender() {
		return nowhere
	}
	return a.left[a.part]
}

// open comes before each batch. So an import that cannot read its source leaves no gap.
func (a *announcer) open(ctx context.Context, b *series.Batch) {
	if a == nil {
		return
	}
	grown := a.file != nil && a.cover(b)
	if a.stop != nil {
		if !grown || a.problem != nil {
			return
		}
		a.stop() // An older rest must not arrive after this one.
	}
	a.listing, a.problem = a.insist(ctx, "running", a.rest())
	ctx, cancel := context.WithCancel(ctx)
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for sleep(ctx, announceEvery) == nil {
			_, _ = a.tell(ctx, "running", a.rest(), new(listing)) // The server lists the rest as lost if it hears nothing.
		}
	})
	a.stop = func() {
		cancel()
		repeating.Wait()
	}
}

// close ends the gap, or makes its rest a lost gap. It returns a warning for the report, or nothing.
func (a *announcer) close(ctx context.Context, failed bool) string {
	if a == nil || a.stop == nil && failed || a.file != nil && !a.file.begun {
		return ""
	}
	if a.stop != nil {
		a.stop()
	}
	state, times := "done", a.whole
	if failed {
		state, times = "failed", a.rest()
	}
	switch _, err := a.insist(ctx, state, times); {
	case a.problem != nil:
		return fmt.Sprintf("the server did not list the import as a gap, so its rules did not wait, and its queries did not warn: %v", a.problem)
	case err != nil && a.stop != nil && !failed:
		return fmt.Sprintf("the server did not hear of the import's end, and will list a lost gap: run varve gaps forget: %v", err)
	}
	return ""
}

func (a *announcer) insist(ctx context.Context, state string, times reach) (heard listing, _ error) {
	for try := 1; ; try++ {
		again, err := a.tell(ctx, state, times, &heard)
		if !again || state == "failed" || a.problem != nil || try == announceTries || sleep(ctx, time.Second) != nil {
			return heard, err
		}
	}
}

// tell also runs after an interrupt. No request is cancelled, or it could arrive after the next one.
func (a *announcer) tell(ctx context.Context, state string, times reach, heard *listing) (again bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceEvery)
	defer cancel()
	query := url.Values{"id": {a.id()}, "state": {state}, "min": {fmt.Sprint(times.min)}, "max": {fmt.Sprint(times.max)}}
	query["reads"] = a.reads
	if a.match != "" && len(a.match) <= gap.MatchBytesMax {
		query.Set("match", a.match)
	}
	address := strings.TrimSuffix(a.to.URL, "/") + "/api/v1/gaps/import?" + query.Encode()
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return false, err
	}
	reply, err := a.to.HTTP.Do(q)
	if err != nil {
		return true, err
	}
	defer reply.Body.Close()
	if reply.StatusCode/100 == 2 {
		heard.at = time.Now()
		_ = json.NewDecoder(io.LimitReader(reply.Body, listBytesMax)).Decode(&struct{ Data any }{heard}) // The gap is listed anyway.
		return false, nil
	}
	return reply.StatusCode/100 == 5, statusError(reply)
}
