package scrape

import (
	"slices"

	"github.com/varve-db/varve/series"
)

// Numbers is a series.Known whose numbers can be kept from one batch to the next. With it a
// scrape names each series by a number in place of the labels.
type Numbers interface {
	series.Known
	// Freed changes whenever numbers may come to stand for other series.
	Freed() uint64
	// Confirm reports whether a number that Find returned at that count of Freed is still valid.
	Confirm(number uint32, freed uint64) bool
}

// learnNumbers asks the storage for the numbers of the series that a scrape has stored. A series
// that has none, because write_relabel_configs change it for example, is stored by its labels.
func (s *Scraper) learnNumbers(c *cache) {
	var numbers Numbers
	for i := range c.entries {
		e := &c.entries[i]
		lacksNumber := e.number == 0 && !e.dropped() && e.seen
		soughtLately := e.sought && c.scrapes%parseEvery != 0
		if !lacksNumber || soughtLately {
			continue
		}
		if numbers == nil {
			numbers = s.options.Numbers()
			if numbers == nil {
				return
			}
			defer numbers.Close()
			if freed := numbers.Freed(); freed != c.freed {
				c.loseNumbers(freed)
			}
		}
		e.number = numbers.Find(c.labelsOf(e))
		e.sought = e.number == 0
	}
	c.unsought = false
}

// dropRefused takes the series that a limit of the storage has refused out of the cache and the table of newest
// samples. It follows learnNumbers. With shards they stay, as they look like the series of another shard.
func (p *pass) dropRefused(refused int) {
	s, c := p.loop.scraper, p.cache
	if s.options.Working != nil {
		if shards, _ := s.options.Working(); len(shards) > 1 {
			return
		}
	}
	absent := s.absentEntries(c)
	if len(absent) == 0 || len(absent) > refused { // A sweep has taken stored ones too, which need their markers.
		return
	}
	if p.order == nil {
		for i := range c.entries {
			p.order = append(p.order, int32(i))
		}
	}
	for _, e := range absent {
		e.seen = false
		s.newest.release(e.ref, true)
	}
	p.order = slices.DeleteFunc(p.order, func(i int32) bool { return !c.entries[i].seen })
	c.layout = layout{}
}

// absentEntries returns the entries of the page whose series the storage should have, and lacks.
func (s *Scraper) absentEntries(c *cache) (absent []*entry) {
	numbers := s.options.Numbers()
	if numbers == nil {
		return nil
	}
	defer numbers.Close()
	for i := range c.entries {
		if e := &c.entries[i]; e.seen && e.sought {
			if ls, kept := s.options.Stored(c.labelsOf(e)); kept && numbers.Find(ls) == 0 {
				absent = append(absent, e)
			}
		}
	}
	return absent
}

// loseNumbers is called when the storage has another count of Freed.
func (c *cache) loseNumbers(freed uint64) {
	c.freed = freed
	for i := range c.entries {
		c.entries[i].number = 0
	}
}

// confirmNumbers ties the batch to the storage that its numbers are from, and gives labels to
// the rows whose numbers are not valid any more. The batch must be stored without delay then.
func (t *transaction) confirmNumbers() {
	if t.cache == nil {
		return
	}
	numbers := t.scraper.options.Numbers()
	t.unknown = t.unknown[:0]
	for row := range t.batch.Rows {
		if n := t.batch.KnownSeries(row); n != 0 && (numbers == nil || !numbers.Confirm(n, t.cache.freed)) {
			t.unknown = append(t.unknown, row)
		}
	}
	if numbers != nil {
		numbers.Rest()
		t.batch.Recognize(numbers)
	}
	for _, row := range t.unknown {
		e := &t.cache.entries[t.samples[row].entry]
		e.number = 0
		t.cache.unsought = true
		t.batch.Relabel(row, t.cache.labelsOf(e))
	}
}

// rowLabels returns the labels of a row before confirmNumbers.
func (t *transaction) rowLabels(row int) series.Labels {
	if t.batch.KnownSeries(row) != 0 {
		t.batch.Relabel(row, t.cache.labelsOf(&t.cache.entries[t.samples[row].entry]))
	}
	return t.batch.Labels(row)
}
