package placement

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"
)

const (
	// LayoutsMax bounds the tenants whose layout differs from that of new tenants.
	LayoutsMax = 2000
	// byMax bounds the labels of a layout, and byBytesMax the sum of their names.
	byMax, byBytesMax = 8, 256
)

// Layout says how a tenant's series get their slots. The zero value splits them by all their labels.
type Layout struct {
	// Whole gives all series one slot.
	Whole bool `json:"whole,omitempty"`
	// By are label names, ascending. A series that has all of them gets its slot from them alone.
	By []string `json:"by,omitempty"`
}

// Equal reports whether both layouts give the same slots.
func (l Layout) Equal(other Layout) bool {
	return l.Whole == other.Whole && slices.Equal(l.By, other.By)
}

// IsZero reports whether l splits series by all their labels.
func (l Layout) IsZero() bool { return !l.Whole && len(l.By) == 0 }

// String implements fmt.Stringer.
func (l Layout) String() string {
	switch {
	case l.Whole:
		return "whole"
	case len(l.By) > 0:
		return "split by " + strings.Join(l.By, ",")
	}
	return "split"
}

// Check returns why no tenant can have the layout, or nil.
func (l Layout) Check() error {
	if l.Whole && len(l.By) > 0 {
		return errors.New("a whole tenant has one slot, so it is not split by labels")
	}
	if size := len(strings.Join(l.By, "")); len(l.By) > byMax || size > byBytesMax {
		return fmt.Errorf("by names %d labels with %d bytes: the limits are %d labels and %d bytes", len(l.By), size, byMax, byBytesMax)
	}
	for i, name := range l.By {
		switch {
		case name == "" || !utf8.ValidString(name) || name != strings.TrimSpace(name):
			return fmt.Errorf("by has %q: write label names with only commas between them", name)
		case !Hashes(name):
			return fmt.Errorf("by cannot have the label %s: series that differ only in it have to share a shard", name)
		case i > 0 && name <= l.By[i-1]:
			return fmt.Errorf("by has the label %s twice, or out of order", name)
		}
	}
	return nil
}

// Crowd says how a layout would divide a tenant's series in memory.
type Crowd struct {
	Series int64 `json:"series"`
	// Lacking is the number of series without one of the labels of Layout.By.
	Lacking int64 `json:"lacking"`
	// Largest is the number of series in the fullest slot. Labels are those of Layout.By in one of them.
	Largest int64  `json:"largest"`
	Labels  string `json:"labels"`
}

// Layouts are those of all tenants.
type Layouts struct {
	// New is the layout of every tenant that Tenants lacks.
	New     Layout            `json:"newTenants,omitzero"`
	Tenants map[string]Layout `json:"tenants,omitempty"`
	// Version is that of the last map that changed a layout, and Rehashed of the last one that gave stored series other slots.
	Version  uint64 `json:"version,omitempty"`
	Rehashed uint64 `json:"rehashed,omitempty"`
}

// IsZero reports whether no layout was ever chosen.
func (l Layouts) IsZero() bool { return l.Version == 0 && l.New.IsZero() && len(l.Tenants) == 0 }

// Equal reports whether both have the same entries.
func (l Layouts) Equal(other Layouts) bool {
	return l.Version == other.Version && l.New.Equal(other.New) && maps.EqualFunc(l.Tenants, other.Tenants, Layout.Equal)
}

func (l Layouts) check() error {
	if len(l.Tenants) > LayoutsMax {
		return fmt.Errorf("%d tenants would have another layout than new tenants: the limit is %d", len(l.Tenants), LayoutsMax)
	}
	for _, one := range l.Tenants {
		if err := one.Check(); err != nil {
			return err
		}
	}
	return l.New.Check()
}

// Layout returns a tenant's layout.
func (m *Map) Layout(tenant string) Layout {
	if l, ok := m.Layouts.Tenants[tenant]; ok {
		return l
	}
	return m.Layouts.New
}

// WholeSlot returns the slot of a tenant while it is whole: the top 14 bits of XXH3-64 of its name.
func WholeSlot(tenant string) Slot { return slotOf(xxh3.HashString(tenant)) }

// TenantSlots returns the slots that a tenant's series can have.
func (m *Map) TenantSlots(tenant string) (slots Set) {
	if m.Layout(tenant).Whole {
		slots.Add(WholeSlot(tenant))
		return slots
	}
	return Everything
}

// TenantOwners returns the shards that take a tenant's samples, in order. The map must not change afterwards.
func (m *Map) TenantOwners(tenant string) []Number {
	if m.Layout(tenant).Whole {
		return []Number{m.Owners()[WholeSlot(tenant)]}
	}
	return m.Working()
}

// Scaled reports whether the map has layouts or a dedicated first shard.
func (m *Map) Scaled() bool { return !m.Layouts.IsZero() || m.Shards[0].Dedicated }
