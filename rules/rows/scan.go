package rows

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// Contents are rows of the family, in key order.
type Contents struct {
	Groups  []Group
	Alerts  []Alert
	Damaged []Damage
	// Bare counts the alerts that ReadWithin left without their annotations.
	Bare int
}

// Damage is a row that cannot be decoded or, without Key, a span that cannot be read.
type Damage struct {
	Group GroupID
	Key   []byte
	Alert bool // the row held an alert, not a group
	Err   error
}

// ReadAll reads the whole family.
func ReadAll(r kv.Reader) (Contents, error) { return ReadWithin(r, math.MaxInt64) }

// ReadWithin is ReadAll that leaves annotations out once they have filled annotationBytes.
func ReadWithin(r kv.Reader, annotationBytes int64) (Contents, error) {
	return read(r, []byte{keyspace.Rules}, annotationBytes)
}

// ReadGroups reads one stored group, a namespace, or all of a tenant: see GroupID.Key.
func ReadGroups(r kv.Reader, id GroupID) (Contents, error) { return read(r, id.Key(), math.MaxInt64) }

// FindAlerts returns the rows of a tenant's alerts whose labels have one of some sorted hashes.
func FindAlerts(r kv.Reader, tenant series.TenantID, hashes []uint64) (found []Raw, _ error) {
	from := prefix(tenant, kindAlert)
	var damage error
	err := kv.Walk(r, from, keyspace.PrefixEnd(from), func(_ []byte, err error) { damage = err }, func(key, value []byte) bool {
		if len(key) < len(from)+8 {
			return true
		}
		if _, wanted := slices.BinarySearch(hashes, binary.BigEndian.Uint64(key[len(key)-8:])); wanted {
			found = append(found, Raw{bytes.Clone(key), bytes.Clone(value)})
		}
		return true
	})
	return found, errors.Join(err, damage)
}

func read(r kv.Reader, from []byte, annotationBytes int64) (c Contents, err error) {
	it, err := r.Scan(from, keyspace.PrefixEnd(from))
	if err != nil {
		return c, fmt.Errorf("read rules: %w", err)
	}
	defer func() { _ = it.Close() }() // it would repeat what Err has said
	for {
		for ok := it.SeekGE(from); ok; ok = it.Next() {
			alerts := len(c.Alerts)
			_ = c.decode(it.Key(), it.Value()) // damage is listed in c
			if len(c.Alerts) > alerts {
				annotationBytes -= c.fit(&c.Alerts[alerts], annotationBytes)
			}
		}
		if err = it.Err(); !errors.Is(err, kv.ErrCorrupt) {
			return c, err
		}
		c.Damaged = append(c.Damaged, Damage{Err: err})
		next := kv.BehindDamage(err)
		if bytes.Compare(next, from) <= 0 {
			return c, nil
		}
		from = next
	}
}

// fit removes the annotations of an alert if they exceed the room, and returns what they take.
func (c *Contents) fit(a *Alert, room int64) int64 {
	if size := int64(a.Annotations.ByteSize()); size <= room {
		return size
	}
	a.Annotations = labels.EmptyLabels()
	c.Bare++
	return 0
}

// Tenants lists the tenants that have rows.
func (c Contents) Tenants() []series.TenantID {
	var ids []series.TenantID
	for _, g := range c.Groups {
		ids = append(ids, g.ID.Tenant)
	}
	for _, a := range c.Alerts {
		ids = append(ids, a.Group.Tenant)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
