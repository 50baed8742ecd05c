package block

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series"
)

// Digester computes the digests that a seal would store. The zero value is ready.
type Digester struct{ sums digester }

// Add adds the samples of a series.
func (d *Digester) Add(ls series.Labels, c *chunks.Columns) { d.sums.add(ls, c) }

// Digests returns those of all that was added.
func (d *Digester) Digests() []Digest { return d.sums.list() }
