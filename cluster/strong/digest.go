package strong

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/kv"
)

// Digest asks a replica to hash spans of its rows, as they are at an entry.
type Digest struct {
	Index uint64
	Spans []Span
	Rows  kv.Snapshot // whoever takes the Digest closes it
}

// digests has the function that takes them.
type digests struct {
	mu   sync.Mutex
	take func(Digest) // nil: this replica abstains
}

// OnDigest has take called for each entry of ProposeDigest, until it is called with nil. The log
// waits for take.
func (s *Store) OnDigest(take func(Digest)) {
	d := &s.machine.digests
	d.mu.Lock()
	defer d.mu.Unlock()
	d.take = take
}

// ProposeDigest adds an entry that has each replica hash the spans, and returns its index. Only
// the leader can. All members have to know this kind of entry.
//
// The body has, for each span: uvarint length, lower bound, uvarint length, upper bound.
func (s *Store) ProposeDigest(ctx context.Context, spans []Span) (index uint64, err error) {
	data := entry.Begin(nil, entry.Digest)
	for _, span := range spans {
		data = append(binary.AppendUvarint(data, uint64(len(span.Lower))), span.Lower...)
		data = append(binary.AppendUvarint(data, uint64(len(span.Upper))), span.Upper...)
	}
	result, err := s.group.Propose(ctx, data, nil)
	if err != nil {
		return 0, fmt.Errorf("request digests: %w", err)
	}
	index, _ = result.(uint64)
	return index, nil
}

func decodeSpans(body []byte) (spans []Span, err error) {
	for len(body) > 0 {
		lower, rest, _ := fields.Cut(body)
		upper, rest, ok := fields.Cut(rest)
		if !ok {
			return nil, corrupt("span of a digest")
		}
		spans = append(spans, Span{lower, upper})
		body = rest
	}
	return spans, nil
}

// digest returns the entry's index. In a replay the store is ahead of the entry, so the replica abstains.
func (m *machine) digest(e *log.Entry, body []byte) (any, error) {
	spans, err := decodeSpans(body)
	if err != nil {
		return nil, err
	}
	m.digests.mu.Lock()
	defer m.digests.mu.Unlock()
	if m.digests.take != nil && !e.Again {
		m.digests.take(Digest{Index: e.Index, Spans: spans, Rows: m.guard.Snapshot()})
	}
	return e.Index, nil
}
