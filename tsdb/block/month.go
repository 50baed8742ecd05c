package block

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/kv"
)

// MonthShard marks the ID of a month.
const MonthShard = math.MaxUint16

// IsMonth reports whether the ID names a month.
func (id ID) IsMonth() bool { return id.Shard == MonthShard }

// Month is a merged copy of sealed generations, or of generations of windows. It has
// their layout, but a manifest replaces its summary and its directory row. So List returns
// it as an orphan, and a release that does not know months removes it.
type Month struct {
	Generation
	// Sources are the numbers of the copied generations, in order of time.
	Sources []uint32
}

// A manifest is
//
//	version  u8  1
//	sources  uvarint number, then uvarint each
//	summary  as in a summary row
const (
	familyManifest  = 'a'
	manifestVersion = 1
)

// ManifestTables returns the manifest. It must be ingested together with the month's rows.
func (m Month) ManifestTables(w *Writer) ([]kv.Table, error) {
	if err := w.Set(append(m.ID.Prefix(), familyManifest), m.manifest()); err != nil {
		return nil, err
	}
	return w.Tables()
}

func (m Month) manifest() []byte {
	row := binary.AppendUvarint([]byte{manifestVersion}, uint64(len(m.Sources)))
	for _, source := range m.Sources {
		row = binary.AppendUvarint(row, uint64(source))
	}
	return m.Flushes[0].append(row, m.ID.Start)
}

// ReadMonth reads the manifest of a month.
func ReadMonth(r kv.Reader, id ID) (Month, error) {
	row, err := r.Get(append(id.Prefix(), familyManifest))
	if err != nil {
		return Month{}, fmt.Errorf("read manifest: %w", err)
	}
	return decodeManifest(id, row)
}

func decodeManifest(id ID, row []byte) (Month, error) {
	m := Month{Generation: Generation{ID: id}}
	f := fields.New(row)
	sound := f.Byte() == manifestVersion
	for range f.Count(1) {
		source := f.Uvarint()
		sound = sound && source < uint64(id.Generation)
		m.Sources = append(m.Sources, uint32(source))
	}
	if !sound || f.Bad() || len(m.Sources) == 0 {
		return m, fmt.Errorf("%w: manifest of a month", ErrCorrupt)
	}
	s, err := decodeSummary(f.Rest(), 0, id.Start)
	if err == nil && (s.Sealed == nil || (s.Derived == nil) != (id.Resolution == Raw)) {
		err = fmt.Errorf("%w: the summary of a month does not fit its resolution", ErrCorrupt)
	}
	m.Flushes = []Summary{s}
	return m, err
}
