package refused

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/series"
)

const (
	// entriesMax bounds a tenant's entries, and tenantsMax the tenants. The oldest make room.
	entriesMax = 200
	tenantsMax = 100
	// keptFor is how long an entry is listed after its last refusal.
	keptFor = 24 * time.Hour

	nameBytesMax = 120
	textBytesMax = 300
	// ruleBytesMax is for the detail about an exploding metric, which ends with a relabelling rule.
	ruleBytesMax = 2000
)

// Sender is a client, or a target of scrapes.
type Sender struct {
	User    string `json:"user,omitempty"`    // or the name of a token
	Address string `json:"address,omitempty"` // without a port
	Agent   string `json:"agent,omitempty"`
	Path    string `json:"path,omitempty"`
	Job     string `json:"job,omitempty"`
	Target  string `json:"target,omitempty"`
}

// Entry is what one sender lost for one reason.
type Entry struct {
	Sender
	Reason series.Reason `json:"reason"`
	// Series and Detail are of the last refusal.
	Series string `json:"series,omitempty"`
	Detail string `json:"detail"`
	// Samples includes histograms. It is 0 where requests were refused as a whole.
	Samples   int64     `json:"samples"`
	Exemplars int64     `json:"exemplars,omitempty"`
	Requests  int64     `json:"requests"` // or scrapes
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
}

// List is a tenant's entries, the latest first.
type List struct {
	Senders []Entry `json:"senders"`
	// Forgotten counts the entries that made room before their time.
	Forgotten int `json:"forgotten"`
}

// Ledger holds the entries of all tenants. The zero value works.
type Ledger struct {
	mu      sync.Mutex
	tenants map[string]*page
}

type key struct {
	Sender
	reason series.Reason
}

// page is one tenant's part of a Ledger.
type page struct {
	entries   map[key]*Entry
	forgotten int
	last      time.Time
}

// Record adds the refusals of one request or scrape. It copies what it keeps.
func (l *Ledger) Record(tenant string, from Sender, refusals series.Refusals, now time.Time) {
	for _, text := range []*string{&from.User, &from.Address, &from.Agent, &from.Path, &from.Job, &from.Target} {
		*text = clip(*text, nameBytesMax)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.pageLocked(tenant)
	p.last = now
	for _, r := range refusals.All() {
		p.add(Entry{
			Sender: from, Reason: r.Reason, Series: clip(r.Series, textBytesMax), Detail: clipDetail(r),
			Samples: int64(r.Samples + r.Histograms), Exemplars: int64(r.Exemplars), Requests: 1, First: now, Last: now,
		})
	}
}

func (l *Ledger) pageLocked(tenant string) *page {
	if p := l.tenants[tenant]; p != nil {
		return p
	}
	if l.tenants == nil {
		l.tenants = map[string]*page{}
	}
	if len(l.tenants) == tenantsMax {
		delete(l.tenants, oldest(l.tenants, func(p *page) time.Time { return p.last }))
	}
	p := &page{entries: map[key]*Entry{}}
	l.tenants[strings.Clone(tenant)] = p
	return p
}

func (p *page) add(e Entry) {
	k := key{e.Sender, e.Reason}
	if known := p.entries[k]; known != nil && e.Last.Sub(known.Last) <= keptFor {
		known.merge(e)
		return
	}
	if p.entries[k] == nil && len(p.entries) == entriesMax {
		gone := oldest(p.entries, func(e *Entry) time.Time { return e.Last })
		if e.Last.Sub(p.entries[gone].Last) <= keptFor {
			p.forgotten++
		}
		delete(p.entries, gone)
	}
	p.entries[k] = &e
}

func (e *Entry) merge(other Entry) {
	e.Samples += other.Samples
	e.Exemplars += other.Exemplars
	e.Requests += other.Requests
	if other.First.Before(e.First) {
		e.First = other.First
	}
	if !other.Last.Before(e.Last) {
		e.Last = other.Last
		e.Series = other.Series
		e.Detail = other.Detail
	}
}

func oldest[K comparable, V any](all map[K]V, at func(V) time.Time) (found K) {
	var least *time.Time
	for k, v := range all {
		if t := at(v); least == nil || t.Before(*least) {
			found = k
			least = &t
		}
	}
	return found
}

// AtSeriesLimit returns the tenants that have met a limit on series since a time, in no order.
func (l *Ledger) AtSeriesLimit(since time.Time) (tenants []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, p := range l.tenants {
		for _, e := range p.entries {
			if (e.Reason == series.ReasonTooManySeries || e.Reason == series.ReasonTooManyOfMetric) && e.Last.After(since) {
				tenants = append(tenants, name)
				break
			}
		}
	}
	return tenants
}

// List returns a tenant's entries of the last day.
func (l *Ledger) List(tenant string, now time.Time) List {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list List
	if p := l.tenants[tenant]; p != nil && now.Sub(p.last) <= keptFor {
		list.Forgotten = p.forgotten
		for _, e := range p.entries {
			if now.Sub(e.Last) <= keptFor {
				list.Senders = append(list.Senders, *e)
			}
		}
	}
	return Join(list)
}

// Join adds up the lists of several nodes, and keeps as many entries as one has.
func Join(lists ...List) List {
	joined := List{Senders: []Entry{}}
	entries := map[key]*Entry{}
	for _, list := range lists {
		joined.Forgotten += list.Forgotten
		for _, e := range list.Senders {
			if known := entries[key{e.Sender, e.Reason}]; known != nil {
				known.merge(e)
			} else {
				entries[key{e.Sender, e.Reason}] = &e
			}
		}
	}
	latestFirst := func(a, b *Entry) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Address+a.Target, b.Address+b.Target))
	}
	for _, e := range slices.SortedFunc(maps.Values(entries), latestFirst) {
		if len(joined.Senders) < entriesMax {
			joined.Senders = append(joined.Senders, *e)
		} else {
			joined.Forgotten++
		}
	}
	return joined
}

func clip(text string, most int) string {
	if len(text) > most {
		text = text[:most] + "..."
	}
	return strings.Clone(strings.ToValidUTF8(text, ""))
}

func clipDetail(r series.Refusal) string {
	if r.Reason == series.ReasonTooManyOfMetric {
		return clip(r.Detail, ruleBytesMax)
	}
	return clip(r.Detail, textBytesMax)
}
