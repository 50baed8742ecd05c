package scrape

import (
	"unsafe"

	"github.com/varve-db/varve/series"
)

const (
	entryBytes  = int64(unsafe.Sizeof(entry{}))
	familyBytes = int64(unsafe.Sizeof(family{}))
	hashBytes   = 8
	// rowBytes is about what a sample takes in a transaction, without its labels.
	rowBytes = 150
	// findBytes is about what a line takes in a finder and as a skimmed line.
	findBytes = 50
	// labelCopies is how often the labels of a new series exist at a time: in its cache, the batch and the log.
	labelCopies = 3
	// packedRatio is about how much labels shrink. It counts until the end of their first scrape.
	packedRatio = 8
	// indexBytes is about what the storage keeps for a series, without its samples.
	indexBytes = 256
	// usualScrapes is after about how many scrapes a size has become the usual one.
	usualScrapes = 256
)

// footprint is the memory of some lines, in bytes.
type footprint struct {
	kept   int64 // in the cache
	work   int64 // in their dearest scrape, in which the storage knows none of their series
	served int64 // in the storage
}

func (f *footprint) add(other footprint) {
	f.kept += other.kept
	f.work += other.work
	f.served += other.served
}

// textBytes is about what the allocator takes for a text of that length.
func textBytes(length int) int64 { return int64(length+length/32+15) &^ 15 }

// entryFootprint leaves out the entry's labels.
func (c *cache) entryFootprint(e *entry) footprint {
	f := footprint{kept: entryBytes, work: findBytes}
	if o := c.origins[e.key]; o != nil {
		f.kept += o.bytes()
	}
	if !e.dropped() {
		f.work += rowBytes
		f.served = indexBytes
	}
	return f
}

// footprint counts the metadata that targets share for the target that has brought it.
func (f family) footprint() footprint {
	const described = int64(unsafe.Sizeof(series.Metadata{}))
	bytes := footprint{kept: familyBytes, work: findBytes + described + int64(len(f.Help))}
	if f.owned {
		bytes.kept += described + textBytes(len(f.Metric)) + textBytes(len(f.Help)) + textBytes(len(f.Unit))
	}
	return bytes
}

// recount charges what the cache holds after a scrape that may have changed it.
func (c *cache) recount(r *room) {
	sum := footprint{kept: entryBytes * int64(cap(c.entries)-len(c.entries)), work: labelCopies * int64(c.labels.live)}
	sum.kept += hashBytes * int64(cap(c.layout.marks)+cap(c.layout.exemplars))
	for _, block := range c.labels.blocks {
		sum.kept += int64(cap(block))
	}
	for i := range c.entries {
		sum.add(c.entryFootprint(&c.entries[i]))
	}
	for _, f := range c.families.list {
		sum.add(f.footprint())
	}
	c.resize(r, sum)
}

// resize charges the cache's new size in place of its last one.
func (c *cache) resize(r *room, size footprint) {
	r.caches.Add(size.kept - c.bytes.kept)
	r.served.Add(size.served - c.bytes.served)
	c.bytes = size
}

// followSize moves the usual size towards that of a whole page. A target's first page is taken for usual.
func (c *cache) followSize() {
	if !c.sized {
		c.sized = true
		c.usual = c.bytes
	}
	c.usual.add(footprint{kept: (c.bytes.kept - c.usual.kept) / usualScrapes, work: (c.bytes.work - c.usual.work) / usualScrapes})
}
