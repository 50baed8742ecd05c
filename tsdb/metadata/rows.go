package metadata

import (
	"encoding/binary"
	"fmt"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

const version = 1

// Key returns the key of a metric's row.
func Key(tenant series.TenantID, metric string) []byte {
	return keyspace.AppendString(keyspace.AppendUint32([]byte{keyspace.MetricMetadata}, uint32(tenant)), metric)
}

// Encode returns the value of a metric's row.
func Encode(m series.Metadata) []byte {
	out := []byte{version}
	for _, text := range []string{string(m.Type), m.Unit, m.Help} {
		out = fields.Append(out, text)
	}
	return out
}

// Decode is the reverse of Key and Encode.
func Decode(key, value []byte) (series.TenantID, series.Metadata, error) {
	var m series.Metadata
	corrupt := fmt.Errorf("metadata row %q: %w", key, wal.ErrCorrupt)
	if len(key) == 0 || len(value) == 0 || value[0] != version {
		return 0, m, corrupt
	}
	tenant, rest, err := keyspace.CutUint32(key[1:])
	if err != nil {
		return 0, m, corrupt
	}
	if m.Metric, rest, err = keyspace.CutString(rest); err != nil || len(rest) > 0 {
		return 0, m, corrupt
	}
	b := value[1:]
	var texts [3]string
	for i := range texts {
		text, after, ok := series.CutString(b)
		if !ok {
			return 0, m, corrupt
		}
		texts[i], b = string(text), after
	}
	if len(b) > 0 {
		return 0, m, corrupt
	}
	m.Type, m.Unit, m.Help = model.MetricType(texts[0]), texts[1], texts[2]
	return series.TenantID(tenant), m, nil
}

// Row is a row with what it says.
type Row struct {
	series.Metadata
	tenant     series.TenantID
	key, value []byte
}

// RowsOf returns metadata as rows.
func RowsOf(tenant series.TenantID, list []series.Metadata) []Row {
	rows := make([]Row, len(list))
	for i, m := range list {
		rows[i] = Row{Metadata: m, tenant: tenant, key: Key(tenant, m.Metric), value: Encode(m)}
	}
	return rows
}

// AppendRows appends what a shared record has before its log record: uvarint number of metadata rows, and of
// each its key and its value (length-prefixed).
func AppendRows(dst []byte, tenant series.TenantID, changed []series.Metadata) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(changed)))
	for _, m := range changed {
		dst = fields.Append(dst, string(Key(tenant, m.Metric)))
		dst = fields.Append(dst, string(Encode(m)))
	}
	return dst
}

// CutRows is the reverse; it returns the log record too.
func CutRows(src []byte) (rows []Row, record []byte, err error) {
	r := fields.New(src)
	for n := r.Uvarint(); n > 0 && !r.Bad(); n-- {
		row := Row{key: r.Take(r.Uvarint())}
		row.value = r.Take(r.Uvarint())
		if r.Bad() {
			break
		}
		if row.tenant, row.Metadata, err = Decode(row.key, row.value); err != nil {
			return nil, nil, err
		}
		rows = append(rows, row)
	}
	if r.Bad() {
		return nil, nil, fmt.Errorf("%w: metadata of a shared record", wal.ErrCorrupt)
	}
	return rows, src[len(src)-r.Len():], nil
}
