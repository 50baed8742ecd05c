package scrape

import "github.com/varve-db/varve/series"

// Numbers is a series.Known whose numbers can be kept from one batch to the next. With it a
// target keeps a number for each series in place of the labels.
type Numbers interface {
	series.Known
	// Freed changes whenever numbers may come to stand for other series.
	Freed() uint64
	// Confirm reports whether a number that Find returned at that count of Freed is still valid.
	Confirm(number uint32, freed uint64) bool
}

// learnNumbers asks the storage for the numbers of the series that a scrape has stored. A series
// that has none, because write_relabel_configs change it for example, keeps its labels.
func (s *Scraper) learnNumbers(c *cache) {
	var numbers Numbers
	var scratch []byte
	for i := range c.entries {
		e := &c.entries[i]
		if e.labels == nil || !e.seen || e.sought && c.scrapes%parseEvery != 0 {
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
		scratch = series.AppendLabels(scratch[:0], *e.labels)
		e.sought = true
		e.number = numbers.Find(scratch)
		if e.number != 0 {
			e.labels = nil
		}
	}
	c.unsought = false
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
		t.batch.Relabel(row, series.AppendLabels(nil, t.cache.keepLabels(e)))
	}
}

// rowLabels returns the labels of a row before confirmNumbers.
func (t *transaction) rowLabels(row int) series.Labels {
	if t.batch.KnownSeries(row) != 0 {
		t.batch.Relabel(row, series.AppendLabels(nil, t.cache.relabel(t.cache.entries[t.samples[row].entry].line.exposed)))
	}
	return t.batch.Labels(row)
}
