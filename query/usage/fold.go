package usage

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/util/annotations"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// Memory is that of a request, which knows how much it may hold now.
type Memory interface {
	series.Memory
	Room() int64
}

const (
	// roomShare is the part of a request's room that a Tally takes. Its maps grow by copies, and the
	// walk through the series needs room too.
	roomShare = 3
	// foldedMin is how many values a label has before a fold frees more than its sketches take.
	foldedMin = 2048
	// sketchBits makes the standard error of a sketch 0.8 %.
	sketchBits = 14
)

// folded stands for the values of a label that a Tally has dropped.
type folded struct {
	sums   sums
	values [len(sums{})]sketch
}

// Within has t charge m, and fold values where it would otherwise run out of memory. It returns t.
func (t *Tally) Within(m Memory) *Tally {
	t.memory = m
	t.folded = map[string]*folded{}
	return t
}

// Warnings names the labels whose figures are not exact.
func (t *Tally) Warnings() (warnings annotations.Annotations) {
	for name := range t.folded {
		warnings.Add(fmt.Errorf("the label %q has more values than fit into memory (storage.memory-limit): "+
			"their number is an estimate, and the rows of its values may be missing or too low", name))
	}
	return warnings
}

// holdWithin charges n more bytes, less what it has to fold.
func (t *Tally) holdWithin(n int64) error {
	for t.held+n > t.memory.Room()/roomShare {
		freed := t.fold()
		if freed == 0 {
			break
		}
		n -= freed
	}
	t.held += n
	if n < 0 {
		t.memory.Return(-n)
		return nil
	}
	return t.memory.Borrow(n)
}

// fold drops at least half of the values of the label that has most, those with the fewest series.
// It returns the bytes that this frees.
func (t *Tally) fold() (freed int64) {
	var name string
	var values map[string]*sums
	for other, has := range t.labels {
		if len(has) > len(values) {
			name, values = other, has
		}
	}
	if len(values) < foldedMin {
		return 0
	}
	f := t.folded[name]
	if f == nil {
		f = new(folded)
		t.folded[name] = f
		freed -= int64(unsafe.Sizeof(*f))
	}
	counts := make([]int64, 0, len(values))
	for _, s := range values {
		counts = append(counts, s.series())
	}
	slices.Sort(counts)
	kept := map[string]*sums{} // A map does not shrink.
	for value, s := range values {
		if s.series() > counts[len(counts)/2] {
			kept[value] = s
			continue
		}
		freed += int64(valueBytes + len(value))
		for p := range s {
			if s[p].series > 0 {
				f.sums[p].include(s[p])
				f.values[p].include(value)
			}
		}
	}
	t.labels[name] = kept
	clear(t.recent[:])
	return freed
}

func (s *sums) series() int64 { return s[Current].series + s[Baseline].series }

// distinctWith estimates how many values a period has, the folded and the kept ones together.
func (f *folded) distinctWith(kept map[string]*sums, p Period) int64 {
	all := f.values[p]
	for value, s := range kept {
		if s[p].series > 0 {
			all.include(value)
		}
	}
	return all.estimate()
}

// sketch is a HyperLogLog of strings.
type sketch [1 << sketchBits]uint8

func (s *sketch) include(text string) {
	hash := xxh3.HashString(text)
	register := &s[hash>>(64-sketchBits)]
	*register = max(*register, uint8(bits.LeadingZeros64(hash<<sketchBits|1)+1))
}

func (s *sketch) estimate() int64 {
	const registers = float64(len(sketch{}))
	var sum, empty float64
	for _, rank := range s {
		sum += math.Ldexp(1, -int(rank))
		if rank == 0 {
			empty++
		}
	}
	n := registers * registers / (2 * math.Ln2 * sum)
	if n < 3*registers && empty > 0 { // Few strings are better told by the empty registers.
		n = registers * math.Log(registers/empty)
	}
	return int64(math.Round(n))
}
