package transfer

import (
	"fmt"
	"net/url"

	"github.com/zeebo/xxh3"
)

// merges finds the series of a source that differ only in labels which the server sets. It remembers seriesMax series.
type merges struct {
	sent   map[uint64]bool // by the hash of all labels
	stored map[uint64]bool // by the hash of the labels that the server keeps
}

// find returns the series of a request that become one with an earlier series. It counts each once.
func (m *merges) find(q request, forced url.Values) Loss {
	if m.sent == nil {
		m.sent, m.stored = map[uint64]bool{}, map[uint64]bool{}
	}
	const separator = 0xff // not in UTF-8
	loss := Loss{Reason: "merged_series"}
	var kept []byte
	for _, ls := range q.labels {
		sent := xxh3.Hash(ls)
		if m.sent[sent] {
			continue
		}
		kept = kept[:0]
		for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
			if !forced.Has(string(name)) {
				kept = append(append(kept, name...), separator)
				kept = append(append(kept, value...), separator)
			}
		}
		stored := xxh3.Hash(kept)
		if m.stored[stored] {
			loss.N++
			if loss.Example == "" {
				loss.Example = fmt.Sprintf("the server sets %s on every series, so %s became one with another series, "+
					"and their samples are mixed", forced.Encode(), ls)
			}
		}
		if len(m.sent) < seriesMax {
			m.sent[sent], m.stored[stored] = true, true
		}
	}
	return loss
}

// loseMerged counts the series that the labels of remotewrite.HeaderForcedLabels have merged.
func (c *counts) loseMerged(q request, header string) {
	if header == "" {
		return
	}
	forced, _ := url.ParseQuery(header) // The readable pairs count.
	c.mu.Lock()
	loss := c.merges.find(q, forced)
	c.mu.Unlock()
	if loss.N > 0 {
		c.lose(loss)
	}
}
