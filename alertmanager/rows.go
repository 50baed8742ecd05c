package alertmanager

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/alertmanager/nflog/nflogpb"
	"github.com/prometheus/alertmanager/silence/silencepb"
	"github.com/prometheus/common/model"
	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// The kinds of rows. Rows of other kinds belong to a later version and are left alone.
//
//	L | tenant u32 | 'a' | fingerprint u64               storedAlert as JSON
//	L | tenant u32 | 'n' | SHA-256 of receiver and group uvarint length | MeshEntry
//	L | tenant u32 | 's' | silence id                    uvarint length | MeshSilence
const (
	kindAlert    byte = 'a'
	kindNotified byte = 'n'
	kindSilence  byte = 's'

	prefixBytes = 6
)

// storedAlert is the value of an alert's row.
type storedAlert struct {
	model.Alert
	UpdatedAt time.Time `json:"updatedAt"`
	Timeout   bool      `json:"timeout,omitempty"` // EndsAt comes from resolve_timeout
	Ended     bool      `json:"ended,omitempty"`   // EndsAt had passed when the row was written
}

// row is a decoded row.
type row struct {
	tenant     series.TenantID
	kind       byte
	key, value []byte
	alert      storedAlert // for kindAlert
	expires    time.Time   // for the other kinds
	updated    time.Time
}

func rowKey(tenant series.TenantID, kind byte, id []byte) []byte {
	return append(append(keyspace.AppendUint32([]byte{keyspace.Alertmanager}, uint32(tenant)), kind), id...)
}

func alertKey(tenant series.TenantID, fingerprint model.Fingerprint) []byte {
	return rowKey(tenant, kindAlert, keyspace.AppendUint64(nil, uint64(fingerprint)))
}

// CheckRow returns ErrCorrupt if a row of this package's family is damaged.
func CheckRow(key, value []byte) error {
	_, err := decodeRow(key, value)
	return err
}

func decodeRow(key, value []byte) (row, error) {
	if len(key) < prefixBytes {
		return row{}, fmt.Errorf("%w: its key has %d bytes", ErrCorrupt, len(key))
	}
	r, err := decodeValue(series.TenantID(binary.BigEndian.Uint32(key[1:])), key[prefixBytes-1], value)
	switch {
	case err != nil:
		return row{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case r.key != nil && !bytes.Equal(r.key, key):
		return row{}, fmt.Errorf("%w: its value belongs to the key %x", ErrCorrupt, r.key)
	}
	return r, nil
}

// decodeValue derives the key from the value. The key is nil for an unknown kind.
func decodeValue(tenant series.TenantID, kind byte, value []byte) (row, error) {
	r := row{tenant: tenant, kind: kind, value: value}
	switch kind {
	case kindAlert:
		if err := json.Unmarshal(value, &r.alert); err != nil {
			return r, err
		}
		r.key = alertKey(tenant, r.alert.Fingerprint())
		r.updated = r.alert.UpdatedAt
	case kindSilence:
		var s silencepb.MeshSilence
		if err := unmarshalDelimited(value, &s); err != nil {
			return r, err
		}
		if s.GetSilence().GetId() == "" {
			return r, errors.New("the silence has no id")
		}
		r.key, r.expires = rowKey(tenant, kind, []byte(s.Silence.Id)), s.ExpiresAt.AsTime()
		r.updated = s.Silence.UpdatedAt.AsTime()
	case kindNotified:
		var e nflogpb.MeshEntry
		if err := unmarshalDelimited(value, &e); err != nil {
			return r, err
		}
		to := e.GetEntry().GetReceiver()
		if to == nil {
			return r, errors.New("the log entry has no receiver")
		}
		id := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%d\x00%s", to.GroupName, to.Integration, to.Idx, e.Entry.GroupKey))
		r.key, r.expires = rowKey(tenant, kind, id[:]), e.ExpiresAt.AsTime()
		r.updated = e.Entry.Timestamp.AsTime()
	}
	return r, nil
}

func unmarshalDelimited(value []byte, into proto.Message) error {
	length, n := binary.Uvarint(value)
	if n <= 0 || length != uint64(len(value)-n) {
		return fmt.Errorf("a value of %d bytes begins with the length %d", len(value), length)
	}
	return proto.Unmarshal(value[n:], into)
}

// scanRows visits the rows of known kinds. It logs damaged rows and goes on behind them.
// A row's value is valid during its visit.
func scanRows(store kv.Reader, log *slog.Logger, visit func(row) error) error {
	return scanRowsAndDamage(store, log, visit, func() {})
}

// scanRowsAndDamage also calls damaged for each row or block that it leaves out.
func scanRowsAndDamage(store kv.Reader, log *slog.Logger, visit func(row) error, damaged func()) (err error) {
	from := []byte{keyspace.Alertmanager}
	rows, err := store.Scan(from, keyspace.PrefixEnd(from))
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // it repeats Err
	for {
		for more := rows.SeekGE(from); more; more = rows.Next() {
			r, err := decodeRow(rows.Key(), rows.Value())
			if err != nil {
				damaged()
				log.Error("damaged row of the Alertmanager left out", "key", fmt.Sprintf("%x", rows.Key()), "err", err)
			} else if r.key != nil {
				if err := visit(r); err != nil {
					return err
				}
			}
		}
		if !errors.Is(rows.Err(), kv.ErrCorrupt) {
			return rows.Err()
		}
		damaged()
		log.Error("damaged rows of the Alertmanager left out", "err", rows.Err())
		next := kv.BehindDamage(rows.Err())
		if bytes.Compare(next, from) <= 0 {
			return nil
		}
		from = next
	}
}
