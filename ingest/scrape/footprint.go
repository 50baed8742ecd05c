package scrape

import (
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

const (
	entryBytes  = int64(unsafe.Sizeof(entry{}))
	familyBytes = int64(unsafe.Sizeof(family{}))
	headerBytes = int64(unsafe.Sizeof(""))
	// rowBytes is about what a sample takes in a transaction, without its labels.
	rowBytes = 150
	// findBytes is about what a line takes in a finder.
	findBytes = 50
	// labelCopies is how often the labels of a new series exist at a time: in its entry, the batch and the log.
	labelCopies = 3
	// usualScrapes is after about how many scrapes a size has become the usual one.
	usualScrapes = 256
)

// footprint is the memory of some lines, in bytes.
type footprint struct {
	kept int64 // in the cache
	work int64 // in their dearest scrape, in which the storage knows none of their series
}

func (f *footprint) add(other footprint) {
	f.kept += other.kept
	f.work += other.work
}

// textBytes is about what the allocator takes for a text of that length.
func textBytes(length int) int64 { return int64(length+length/32+15) &^ 15 }

// entryFootprint leaves out the entry's labels, which it mostly has only during a scrape.
// Texts that targets share count for the target that has brought them.
func (c *cache) entryFootprint(e *entry) footprint {
	f := footprint{kept: entryBytes, work: findBytes}
	if o := c.origins[e.line.text]; o != nil {
		f.kept += o.bytes()
	}
	if e.marks&ownsLine != 0 {
		f.kept += int64(unsafe.Sizeof(line{})) + textBytes(len(e.line.text)) + textBytes(int(e.line.exposed.ByteSize()))
	}
	if e.marks&ownsBefore != 0 {
		f.kept += headerBytes + textBytes(len(*e.before))
	}
	if e.line.name != "" {
		f.work += rowBytes + labelCopies*(int64(len(e.line.text))+c.targetBytes())
	}
	return f
}

// targetBytes returns the size of the labels that each series gets from the target.
func (c *cache) targetBytes() int64 {
	if c.labelBytes == 0 {
		c.target.LabelsRange(func(l labels.Label) { c.labelBytes += int64(2 + len(l.Name) + len(l.Value)) })
	}
	return c.labelBytes
}

func (f family) footprint() footprint {
	const described = int64(unsafe.Sizeof(series.Metadata{}))
	bytes := footprint{kept: familyBytes, work: findBytes + described}
	if f.owned {
		bytes.kept += described + textBytes(len(f.Metric)) + textBytes(len(f.Help)) + textBytes(len(f.Unit))
	}
	return bytes
}

// recount charges what the cache holds after a scrape that may have changed it.
func (c *cache) recount(r *room) {
	var sum footprint
	for i := range c.entries {
		e := &c.entries[i]
		sum.add(c.entryFootprint(e))
		if e.labels != nil {
			sum.kept += headerBytes + textBytes(int(e.labels.ByteSize()))
		}
	}
	for _, f := range c.families.list {
		sum.add(f.footprint())
	}
	if c.layout.end != nil {
		sum.kept += textBytes(len(*c.layout.end))
	}
	r.caches.Add(sum.kept - c.bytes.kept)
	c.bytes = sum
}

// followSize moves the usual size towards that of a whole page. A target's first page is taken for usual.
func (c *cache) followSize() {
	if !c.sized {
		c.sized = true
		c.usual = c.bytes
	}
	c.usual.add(footprint{(c.bytes.kept - c.usual.kept) / usualScrapes, (c.bytes.work - c.usual.work) / usualScrapes})
}
