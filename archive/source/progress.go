package source

import "sync"

// progress follows the pages that a request reads, so that a round can tell which ones come next.
type progress struct {
	mu        sync.Mutex
	clock     int
	positions map[familyOf]position
	visits    map[byte]visit // by family
}

// familyOf is a family of rows in an object.
type familyOf struct {
	object *object
	family byte
}

// position is where a request stands in a familyOf. It is zero before the first read.
type position struct {
	page    span // that was read last
	since   int  // by progress.clock
	fetches int  // of its next page since then
}

// visit counts the pages of a family that are read from one object in a row.
type visit struct {
	object *object
	pages  int
	before int // pages of the visit before
}

// note is called before a page is read, and returns the page that was read before it.
func (p *progress) note(at familyOf, page span) (before span) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.positions == nil {
		p.positions, p.visits = map[familyOf]position{}, map[byte]visit{}
	}
	before = p.positions[at].page
	v := p.visits[at.family]
	if v.object != at.object {
		v = visit{object: at.object, pages: 1, before: v.pages}
	} else if page != before {
		v.pages++
	}
	p.clock++
	p.positions[at], p.visits[at.family] = position{page: page, since: p.clock}, v
	return before
}

func (p *progress) position(at familyOf) position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.positions[at]
}

// noteFetch counts a download of the next page. Some page of the request has been noted before.
func (p *progress) noteFetch(at familyOf) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.positions[at]
	now.fetches++
	p.positions[at] = now
}

// pagesPerVisit returns how many pages of a family the request reads from a day before it turns to the next day.
func (p *progress) pagesPerVisit(family byte) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.visits[family].pages, p.visits[family].before)
}
