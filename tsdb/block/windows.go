package block

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/fields"
)

// widths are those that windows may have, by resolution; that of Raw is none. They are
// the multiples of the least that divide a day.
var widths = func() []time.Duration {
	all := []time.Duration{0, 5 * time.Minute, time.Hour} // the others came later
	for w := 2 * all[1]; w <= 24*time.Hour; w += all[1] {
		if 24*time.Hour%w == 0 && w != time.Hour {
			all = append(all, w)
		}
	}
	return all
}()

// Widths returns the widths that windows may have.
func Widths() []time.Duration { return slices.Clone(widths[1:]) }

// ResolutionOf returns the resolution of windows of a width.
func ResolutionOf(width time.Duration) (resolution uint8, ok bool) {
	i := slices.Index(widths[1:], width)
	return uint8(i + 1), i >= 0
}

// WindowWidth returns the width of the windows of a generation, 0 if it is of samples
// or of a resolution that is not known.
func (id ID) WindowWidth() time.Duration {
	if int(id.Resolution) >= len(widths) {
		return 0
	}
	return widths[id.Resolution]
}

// Derived describes a generation of windows: what it was made of.
type Derived struct {
	// Sources are the generations of samples whose windows it has, ascending.
	Sources []uint32
	// Partial: of the samples that they were made of some have been dropped, all if
	// there are no Sources, and this is what is left of them.
	Partial bool
	// Mixed: some series has samples, and windows of other samples that are gone; or it is
	// among the Sources without any windows. Counting series does not tell what is gone then.
	Mixed bool
	// Histograms: there were native histograms, of which it has no windows, since it was
	// written when there were none of them.
	Histograms bool
	// Outdated: it was written in a form that is not read any more. The others say
	// nothing then.
	Outdated bool
}

// Apart reports whether the windows know of none of the samples that their partition has.
func (d *Derived) Apart() bool { return len(d.Sources) == 0 }

// A summary of windows goes on with
//
//	sources  uvarint number, then for each: uvarint less the one before. No
//	         generation has the number 0: as the first source it means Mixed
//	flags    u8 1 partial, 2 histograms, 4 unless it is outdated
//	...      what Sealed.append writes
const (
	derivedPartial    = 1
	derivedHistograms = 2
	derivedForm       = 4
)

func (d *Derived) append(dst []byte) []byte {
	sources := d.Sources
	if d.Mixed { // not a flag, which earlier releases would take for damage
		sources = append([]uint32{0}, sources...)
	}
	dst = binary.AppendUvarint(dst, uint64(len(sources)))
	before := uint32(0)
	for _, s := range sources {
		dst = binary.AppendUvarint(dst, uint64(s-before))
		before = s
	}
	flags := byte(derivedForm)
	if d.Outdated {
		flags = 0
	}
	if d.Partial {
		flags |= derivedPartial
	}
	if d.Histograms {
		flags |= derivedHistograms
	}
	return append(dst, flags)
}

func readDerived(f *fields.Reader) (*Derived, error) {
	d := &Derived{}
	at := uint64(0)
	for range f.Count(1) {
		at += f.Uvarint()
		if at == 0 {
			d.Mixed = true
			continue
		}
		d.Sources = append(d.Sources, uint32(at))
	}
	flags := f.Byte()
	if f.Bad() || at >= 1<<32 || flags&^(derivedPartial|derivedHistograms|derivedForm) != 0 {
		return nil, fmt.Errorf("%w: summary of windows", ErrCorrupt)
	}
	if flags&derivedForm == 0 {
		return &Derived{Outdated: true}, nil
	}
	d.Partial, d.Histograms = flags&derivedPartial != 0, flags&derivedHistograms != 0
	return d, nil
}
