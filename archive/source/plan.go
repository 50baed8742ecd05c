package source

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
)

const (
	// directory stands for all behind an object's rows, as if it were a family.
	directory = 0
	// wholeDirectoryBytes is up to which size a lost directory is downloaded whole again.
	wholeDirectoryBytes = 64 << 10
	// spanBytes is what a page takes in a plan.
	spanBytes = 16
)

// expectation is an announced read.
type expectation struct {
	read.Expected
	pages map[familyOf][]span // that are foreseen; guarded by the request's turn
}

// dayPages is ascending pages of one object.
type dayPages struct {
	generation block.Generation
	object     *object
	pages      []span
}

// search returns the index of the first page that ends after s begins, and whether that page includes s.
func (d dayPages) search(s span) (int, bool) {
	i := sort.Search(len(d.pages), func(i int) bool { return d.pages[i].to > s.from })
	return i, i < len(d.pages) && d.pages[i].includes(s)
}

// after returns the index behind a page. For a page of another read it returns 0.
func (d dayPages) after(s span) int {
	if i, found := d.search(s); found && s.size() > 0 {
		return i + 1
	}
	return 0
}

// plan runs a round for the expected read that a missed page belongs to, if there is one.
func (l loader) plan(m miss) error {
	if err := l.enter(l.ctx, false); err != nil { // The space may have shrunk since the selection began.
		return err
	}
	if err := l.turn.Acquire(l.ctx, 1); err != nil {
		return err
	}
	defer l.turn.Release(1)
	if l.archive.has(l.archive.space(), m.object, m.page) { // Another worker's round has brought it.
		return nil
	}
	e, generations, err := l.readOf(m)
	if e == nil {
		return err
	}
	days, err := l.pagesOf(e, generations, m.family)
	if err != nil {
		return err
	}
	return l.runRound(m, days)
}

// readOf returns an expected read that visits a missed page, and the generations in which it reads that family. It takes
// the read with the most days, and of these the one with the fewest pages, for which a wrong guess costs least.
func (l loader) readOf(m miss) (best *expectation, generations []block.Generation, _ error) {
	l.mu.Lock()
	expected := l.expected
	l.mu.Unlock()
	fewest := 0
	for _, e := range slices.Backward(expected) {
		all := e.Generations
		i := slices.IndexFunc(all, func(g block.Generation) bool { return g.ID.Generation == m.object.id.Generation })
		if i < 0 {
			continue
		}
		own := all[i : i+1]
		if e.IndexOnly && m.family != directory && !block.IsIndex(m.family) {
			all = own
		}
		days, err := l.pagesOf(e, own, m.family)
		if err != nil {
			return nil, nil, err
		}
		_, visits := days[0].search(m.page)
		if visits && cmp.Or(len(all)-len(generations), fewest-len(days[0].pages)) > 0 {
			best, generations, fewest = e, all, len(days[0].pages)
		}
	}
	return best, generations, nil
}

// pagesOf returns the pages of a family that a read will visit in each of some generations.
func (l loader) pagesOf(e *expectation, generations []block.Generation, family byte) ([]dayPages, error) {
	var unknown []dayPages
	for _, g := range generations {
		at := familyOf{l.objects[g.ID.Generation], family}
		if family == directory {
			e.pages[at] = []span{l.directoryOf(at.object)}
		} else if _, known := e.pages[at]; !known {
			unknown = append(unknown, dayPages{generation: g, object: at.object})
		}
	}
	err := l.eachDay(unknown, func(l loader, d *dayPages) (err error) {
		d.pages, err = l.foresee(e, d.generation, family)
		return err
	})
	if err != nil {
		return nil, err
	}
	var bytes int64
	for _, d := range unknown {
		e.pages[familyOf{d.object, family}] = d.pages
		bytes += int64(cap(d.pages)) * spanBytes
	}
	days := make([]dayPages, len(generations))
	for i, g := range generations {
		o := l.objects[g.ID.Generation]
		days[i] = dayPages{g, o, e.pages[familyOf{o, family}]}
	}
	return days, series.NewLease(l.ctx).Borrow(bytes)
}

// directoryOf returns the whole directory of an object, or of a large one the page that the request has come to.
func (l loader) directoryOf(o *object) span {
	whole, last := span{o.Trailer, o.Size}, l.progress.position(familyOf{o, directory}).page
	if whole.size() > wholeDirectoryBytes && last.size() > 0 && o.rootPage.Load() != nil {
		return last
	}
	return whole
}

// eachDay calls work for many days at once. An error ends the request.
func (l loader) eachDay(days []dayPages, work func(loader, *dayPages) error) error {
	group, ctx := errgroup.WithContext(l.ctx)
	group.SetLimit(getsMax)
	for i := 0; i < len(days) && ctx.Err() == nil && l.err() == nil; i++ {
		group.Go(func() (err error) {
			defer func() {
				if failure := recover(); failure != nil { // Only the request's own goroutine is guarded.
					err = fmt.Errorf("panic: %v", failure)
				}
				if err != nil {
					err = l.fail(ctx, days[i].object, err)
				}
			}()
			return work(loader{request: l.request, ctx: ctx, object: days[i].object}, &days[i])
		})
	}
	return cmp.Or(group.Wait(), l.err(), l.ctx.Err())
}

// foresee returns the pages of a family that a read will visit, in their order.
func (l loader) foresee(e *expectation, g block.Generation, family byte) ([]span, error) {
	rows, err := l.rows(g.ID)
	if err != nil {
		return nil, err
	}
	wanted := block.Wanted{
		Matchers: index.PrepareUntil(l.ctx.Err, e.Matchers), Others: index.Prepare(e.Policies), Labels: e.Labels, Names: e.Names,
	}
	list := pageList{rows: rows}
	err = block.NewReader(rows, g).Foresee(wanted, family, &list)
	slices.SortFunc(list.pages, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	return slices.Clone(slices.Compact(list.pages)), cmp.Or(list.err, err)
}

// pageList implements block.Pages.
type pageList struct {
	rows  *piece.Reader
	pages []span
	err   error
}

func (p *pageList) Want(key []byte) []byte {
	at, last, err := p.rows.Locate(key)
	if p.err = cmp.Or(p.err, err); last == nil || at.Family != key[0] {
		return nil
	}
	p.pages = append(p.pages, span{at.Offset, at.End()})
	return last
}
