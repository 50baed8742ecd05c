package tsdb

import (
	"encoding/hex"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Block describes a generation on disk.
type Block struct {
	ID         string          `json:"id"`
	Tenant     series.TenantID `json:"tenant"`
	Generation uint32          `json:"generation"`
	State      string          `json:"state"`      // flushed or sealed
	Resolution string          `json:"resolution"` // raw, or the width of windows
	MinTime    int64           `json:"minTime"`
	MaxTime    int64           `json:"maxTime"`
	Stats      BlockStats      `json:"stats"`
	// Digests and Metrics are known of sealed generations.
	Digests []BlockDigest     `json:"digests,omitempty"`
	Metrics []block.MetricUse `json:"metrics,omitempty"`
}

// BlockStats are the figures of a Block.
type BlockStats struct {
	Samples    uint64 `json:"numSamples"`
	Series     uint64 `json:"numSeries"`
	Exemplars  uint64 `json:"numExemplars"`
	Flushes    int    `json:"numFlushes"`
	ChunkBytes uint64 `json:"chunkBytes"`
	Bytes      uint64 `json:"numBytes"` // on disk, estimated
}

// BlockDigest is the digest of two hours of a sealed generation, in hexadecimal.
type BlockDigest struct {
	Start int64  `json:"start"`
	Sum   string `json:"sum"`
}

// Blocks lists the generations on disk, by tenant and time.
func (c *catalog) Blocks() ([]Block, error) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return nil, err
	}
	defer c.readable.Views.Release(v)
	all := v.All()
	sizes, err := measureHeld(c.readable.Rows, all, len(all))
	if err != nil {
		return nil, err
	}
	var out []Block
	for i, g := range all {
		b := describeBlock(g)
		b.Stats.Bytes = sizes[i]
		out = append(out, b)
	}
	return out, nil
}

// SealedDigest returns one digest of all samples in sealed generations: databases that
// have the same ones there have the same digest.
func (c *catalog) SealedDigest() (string, error) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return "", err
	}
	defer c.readable.Views.Release(v)
	all := sealedDigest{}
	for _, g := range v.Generations {
		if s := g.Flushes[0].Sealed; s != nil {
			all.add(g.ID.Tenant, s.Digests)
		}
	}
	return all.String(), nil
}

func describeBlock(g *view.Generation) Block {
	b := Block{
		ID: hex.EncodeToString(g.ID.Prefix()[1:]), Tenant: g.ID.Tenant, Generation: g.ID.Generation, State: "flushed", Resolution: resolutionText(g.ID),
		MinTime: g.Flushes[0].MinTime, MaxTime: g.Flushes[0].MaxTime,
	}
	for _, f := range g.Flushes {
		b.MinTime, b.MaxTime = min(b.MinTime, f.MinTime), max(b.MaxTime, f.MaxTime)
		b.Stats.Samples += f.Samples
		b.Stats.Series += uint64(f.NewSeries)
		b.Stats.Exemplars += f.Exemplars
		b.Stats.ChunkBytes += f.ChunkBytes
		b.Stats.Flushes++
		if f.Sealed != nil {
			b.State, b.Metrics = "sealed", f.Sealed.Metrics
			for _, d := range f.Sealed.Digests {
				b.Digests = append(b.Digests, BlockDigest{d.Start, digestSum(d.Sum).String()})
			}
		}
	}
	return b
}

// resolutionText returns raw, or a width as PromQL writes it.
func resolutionText(id block.ID) string {
	if id.Resolution == block.Raw {
		return "raw"
	}
	return model.Duration(id.WindowWidth()).String()
}
