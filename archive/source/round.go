package source

import (
	"cmp"
	"slices"

	"golang.org/x/sync/errgroup"
)

// A round follows a miss, and downloads the next pages of the missed family for many days at once.
//
//  1. The missed day comes first. The others follow by how long ago they were read, since readers go through the days
//     again and again (order).
//  2. Each day is expected to move as the missed day has (next).
//  3. A day gets its share of the round, and at least what the reader takes in one visit (window).
//  4. The round ends when its bytes are used. The next miss starts another one.
//
// A wrong guess costs a download or a further round, and never changes an answer.

const (
	// One GET takes pages up to nearBytes apart. If that needs more than runsMax GETs, it bridges farBytes.
	nearBytes = 256 << 10
	farBytes  = 4 << 20
	runsMax   = 2
	getBytes  = 8 << 20
	// fetchesMax bounds the downloads of a page that is lost each time before its read.
	fetchesMax = 3
)

// miss is a page that a reader needs and the node lacks.
type miss struct {
	familyOf
	page   span
	before span // that the reader has read last of that family and object
}

// round chooses the downloads after a miss.
type round struct {
	*request
	miss
	in       space
	bytes    int64 // that it may download
	dayShare int64 // of bytes
	visit    int   // pages

	// The missed page has an index among the count pages of its day. It lies step pages behind the expected one.
	index, count, step int
}

// runRound fetches the missed page, and those that the other days need next.
func (l loader) runRound(m miss, days []dayPages) error {
	own := slices.IndexFunc(days, func(d dayPages) bool { return d.object == m.object })
	r := round{request: l.request, miss: m, in: l.archive.space(), visit: l.progress.pagesPerVisit(m.family), count: len(days[own].pages)}
	r.bytes = r.in.roundBytes(l.days)
	r.dayShare = r.bytes / int64(len(days))
	r.index, _ = days[own].search(m.page)
	r.step = r.index - days[own].after(m.before)
	return l.eachDay(r.choose(r.order(days, own)), func(l loader, d *dayPages) error { return l.fetch(r.in, d.pages, r.dayShare) })
}

// order returns the days as the reader will probably need them.
func (r *round) order(days []dayPages, own int) []dayPages {
	days = slices.Concat(days[own:], days[:own])
	since := make(map[*object]int, len(days))
	for _, d := range days {
		since[d.object] = r.progress.position(familyOf{d.object, r.family}).since
	}
	slices.SortStableFunc(days[1:], func(a, b dayPages) int { return cmp.Compare(since[a.object], since[b.object]) })
	return days
}

// choose returns the pages to fetch.
func (r *round) choose(days []dayPages) (chosen []dayPages) {
	var fetched, waiting int64
	for _, d := range days {
		at := familyOf{d.object, r.family}
		last := r.progress.position(at)
		if last.fetches >= fetchesMax && d.object != r.object {
			continue
		}
		window := r.window(d.pages[r.next(d, last.page):])
		lacking := slices.DeleteFunc(slices.Clone(window), func(s span) bool { return r.archive.has(r.in, d.object, s) })
		// A day that still has half of its window gets the rest later, in one GET with more.
		if len(lacking) > 0 && slices.Index(window, lacking[0]) < max(r.visit, len(window)/2) {
			chosen = append(chosen, dayPages{d.generation, d.object, lacking})
			fetched += sizeOf(joinSpans(lacking, nearBytes))
			if lacking[0] == window[0] {
				r.progress.noteFetch(at)
			}
		}
		if waiting += sizeOf(window); fetched >= r.bytes || waiting >= 2*r.bytes {
			break
		}
	}
	return chosen
}

// next returns the index of the page that a day will probably need next.
func (r *round) next(d dayPages, last span) int {
	switch {
	case d.object == r.object:
		return r.index
	case r.step <= 0 && r.step >= -r.visit: // The reader goes on, or a new iterator starts within the last visit.
		return max(d.after(last)+r.step, 0)
	}
	return r.index * len(d.pages) / r.count // It has skipped series, or begun again.
}

// window returns as many of the first pages as one day gets.
func (r *round) window(pages []span) []span {
	var bytes int64
	for i, page := range pages {
		if i > 0 && page.from-pages[i-1].to <= nearBytes {
			page.from = pages[i-1].to
		}
		bytes += page.size()
		beyondShare := i >= r.visit && bytes > r.dayShare
		if i > 0 && (beyondShare || bytes > r.bytes) {
			return pages[:i]
		}
	}
	return pages
}

// fetch downloads those of some ascending pages that the node lacks. It bridges wide gaps only within bytesMax.
func (l loader) fetch(in space, pages []span, bytesMax int64) error {
	if err := l.archive.acquire(l.ctx, l.object.turn, 1); err != nil {
		return err
	}
	defer l.object.turn.Release(1)
	if !in.inMemory && l.archive.files.unwritable.Load() {
		return nil // The disk has failed during a round that is too large for the buffer.
	}
	pages = slices.DeleteFunc(pages, func(s span) bool { return l.archive.bring(in, l.object, s) })
	runs := joinSpans(pages, nearBytes)
	if fewer := joinSpans(pages, farBytes); len(runs) > runsMax && sizeOf(fewer) <= bytesMax {
		runs = fewer
	}
	group, ctx := errgroup.WithContext(l.ctx)
	group.SetLimit(flightBytes / getBytes)
	for _, run := range runs {
		group.Go(func() error {
			_, err := l.archive.download(ctx, l.object, run)
			return err
		})
	}
	return group.Wait()
}

func sizeOf(spans []span) (bytes int64) {
	for _, s := range spans {
		bytes += s.size()
	}
	return bytes
}

// joinSpans joins ascending pages that are at most gap apart.
func joinSpans(pages []span, gap int64) (runs []span) {
	for _, page := range pages {
		if last := len(runs) - 1; last >= 0 && page.from-runs[last].to <= gap && page.to-runs[last].from <= getBytes {
			runs[last].to = page.to
		} else {
			runs = append(runs, page)
		}
	}
	return runs
}
