package rows

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// The keys are
//
//	A | tenant u32 | 'g' | namespace string | group string
//	A | tenant u32 | 's' | source string | group string | rule u64 | labels u64
//
// and each value is the byte 1, then a JSON object.
const (
	kindGroup = 'g'
	kindAlert = 's'
	format    = 1
)

// GroupID names a group. Source is its namespace or the path of its file.
type GroupID struct {
	Tenant       series.TenantID
	Source, Name string
}

// Group is a group that came through the API.
type Group struct {
	ID GroupID `json:"-"`
	// Version counts the writes of the group, from 1.
	Version uint64    `json:"version"`
	Changed time.Time `json:"changed"`
	Author  string    `json:"author,omitempty"`
	YAML    string    `json:"yaml"`
}

// AlertID names an alert within its group, by the hashes of its rule and its labels.
type AlertID struct{ Rule, Labels uint64 }

// Alert is an alert as it was when its Times changed last.
type Alert struct {
	Group       GroupID       `json:"-"`
	ID          AlertID       `json:"-"`
	Labels      labels.Labels `json:"labels"`
	Annotations labels.Labels `json:"annotations"`
	// Value is text, because JSON has no NaN.
	Value string    `json:"value"`
	Query string    `json:"query"`
	Saved time.Time `json:"saved"`
	Times
}

// Times are the moments at which an alert changed its state, in UTC.
type Times struct {
	Active     time.Time `json:"active"`
	Fired      time.Time `json:"fired,omitzero"`
	KeepFiring time.Time `json:"keepFiring,omitzero"`
	Resolved   time.Time `json:"resolved,omitzero"`
}

func prefix(tenant series.TenantID, kind byte) []byte {
	return append(keyspace.AppendUint32([]byte{keyspace.Rules}, uint32(tenant)), kind)
}

// Key returns the key of a stored group. With an empty Name it is the prefix of a namespace,
// and with an empty Source too that of all the tenant's groups.
func (id GroupID) Key() []byte {
	key := prefix(id.Tenant, kindGroup)
	for _, part := range []string{id.Source, id.Name} {
		if part != "" {
			key = keyspace.AppendString(key, part)
		}
	}
	return key
}

// AlertKey returns the key of one of the group's alerts.
func (id GroupID) AlertKey(alert AlertID) []byte {
	key := keyspace.AppendString(keyspace.AppendString(prefix(id.Tenant, kindAlert), id.Source), id.Name)
	return keyspace.AppendUint64(keyspace.AppendUint64(key, alert.Rule), alert.Labels)
}

// Encode returns the value of a row.
func Encode[T Group | Alert](row T) ([]byte, error) {
	body, err := json.Marshal(row)
	if err != nil {
		return nil, fmt.Errorf("encode a row of rules: %w", err)
	}
	return append([]byte{format}, body...), nil
}

// Check returns an error if a row of the family is damaged.
func Check(key, value []byte) error { return new(Contents).decode(key, value) }

// cutKey returns as much of the key's start as can be read.
func cutKey(key []byte) (id GroupID, kind byte, rest []byte, err error) {
	tenant, rest, err := keyspace.CutUint32(key[min(len(key), 1):])
	if err != nil || len(rest) == 0 {
		return id, 0, nil, errors.New("the key is too short")
	}
	id.Tenant, kind = series.TenantID(tenant), rest[0]
	if id.Source, rest, err = keyspace.CutString(rest[1:]); err == nil {
		id.Name, rest, err = keyspace.CutString(rest)
	}
	return id, kind, rest, err
}

// decode adds one row to c.
func (c *Contents) decode(key, value []byte) error {
	id, kind, rest, err := cutKey(key)
	switch {
	case err != nil:
	case len(value) == 0 || value[0] != format:
		err = errors.New("the value has an unknown format")
	case kind == kindGroup && len(rest) == 0:
		g := Group{ID: id}
		if err = json.Unmarshal(value[1:], &g); err == nil {
			c.Groups = append(c.Groups, g)
		}
	case kind == kindAlert && len(rest) == 16:
		a := Alert{Group: id, ID: AlertID{binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:])}}
		if err = json.Unmarshal(value[1:], &a); err == nil {
			c.Alerts = append(c.Alerts, a)
		}
	default:
		err = errors.New("the key has an unknown form")
	}
	if err != nil {
		err = fmt.Errorf("%w: row of rule group %q: %w", kv.ErrCorrupt, id.Name, err)
		c.Damaged = append(c.Damaged, Damage{Group: id, Key: slices.Clone(key), Alert: kind == kindAlert, Err: err})
	}
	return err
}
