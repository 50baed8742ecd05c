package remotewrite

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/varve-db/varve/series"
)

const (
	// aheadMax is how many series are looked up together.
	aheadMax = 32
	// learnEvery is of how many runs of that length one teaches its order. Such a sender is
	// unlikely to keep it, and noting a follower writes to memory that other cores read.
	learnEvery = 8
)

// lookahead finds the series of a 1.0 request that do not come in the expected order. After
// a wrong guess it looks up the next series by their labels, twice as many as after the last
// wrong guess. So a sender that keeps no order pays for one guess in aheadMax series.
type lookahead struct {
	known  series.Known
	finder series.Finder // nil: known is none
	run    int           // series that the last wrong guess looked up; 0 after a right one
	next   int           // the first of them that is not decoded yet
	count  int
	runs   uint // so far, in all requests

	text    []byte // of sets
	sets    [aheadMax]series.Labels
	lengths [aheadMax]int // of the labels in the request
	numbers [aheadMax]uint32

	// sorting begins with the first series of a request that is not spelled as Prometheus does it. From then on
	// a recognized series has no further labels, but its labels may stand between its samples.
	sorting bool
	sorter  labelSorter
	sorted  []byte // the labels of the series at hand
	matched []byte // those of the last match: known reads them again, so they must not change
}

// begin starts a request whose series k knows; k may be nil.
func (a *lookahead) begin(k series.Known) {
	a.known = k
	a.finder, _ = k.(series.Finder)
	a.run, a.next, a.count = 0, 0, 0
	a.sorting = false
}

func (a *lookahead) memoryBytes() int { return cap(a.text) + cap(a.sorted) + cap(a.matched) }

// recognize returns the number of a known series whose labels begin body[from:to], and their
// length; otherwise 0. It is called for each series field in turn, which begins at start.
func (a *lookahead) recognize(body []byte, start, from, to int) (number uint32, length int) {
	if a.next == a.count {
		if a.known == nil {
			return 0, 0
		}
		if a.sorting {
			number, length = a.matchSorted(body[from:to])
		} else {
			number, length = a.known.Match(body[from:to])
		}
		if number != 0 || a.finder == nil {
			a.run = 0
			return number, length
		}
		a.find(body, start)
	}
	if a.numbers[a.next] == 0 && !a.sorting && a.sortingChanges(body[from:to], a.lengths[a.next]) {
		a.sorting = true
		a.find(body, start)
	}
	number, length = a.numbers[a.next], a.lengths[a.next]
	a.next++
	if number != 0 {
		a.finder.Pass(number, a.run < aheadMax || a.runs%learnEvery == 0)
	}
	return number, length
}

// matchSorted is Match for all labels of a series, in any order. It returns where the first other field begins.
func (a *lookahead) matchSorted(raw []byte) (number uint32, contentsAt int) {
	a.sorted, contentsAt = a.sorter.appendSorted(a.sorted[:0], raw)
	number, length := a.known.Match(a.sorted)
	if number == 0 {
		return 0, 0
	}
	a.sorted, a.matched = a.matched, a.sorted
	if length != len(a.matched) {
		return 0, 0
	}
	return number, contentsAt
}

// sortingChanges reports whether the sorted labels of a series differ from raw[:length], which was looked up.
func (a *lookahead) sortingChanges(raw []byte, length int) bool {
	a.sorted, _ = a.sorter.appendSorted(a.sorted[:0], raw)
	return len(a.sorted) > 0 && !bytes.Equal(a.sorted, raw[:length])
}

// find looks up the series field at body[i:], which is whole, and those that follow it.
func (a *lookahead) find(body []byte, i int) {
	a.run = min(max(2*a.run, 1), aheadMax)
	a.runs++
	text, n := a.text[:0], 0
	for ; n < a.run && i < len(body); n++ {
		t, at := readTag(body, i)
		if at < 0 || t != of(1, wireBytes) {
			break
		}
		from, to := span(body, at)
		if to < 0 {
			break
		}
		begin := len(text)
		if a.sorting {
			a.sorted, a.lengths[n] = a.sorter.appendSorted(a.sorted[:0], body[from:to])
			text, _ = appendUsualLabels(text, a.sorted)
		} else {
			text, a.lengths[n] = appendUsualLabels(text, body[from:to])
		}
		a.sets[n] = text[begin:]
		i = to
	}
	a.text, a.next, a.count = text, 0, n
	a.finder.FindAll(a.sets[:n], a.numbers[:n])
}

// labelWindow is how many bytes may be read and written for a label of less than 128.
const labelWindow = 6 + 2*0x7f + 3*16

// appendUsualLabels appends the labels that begin a series, encoded as in a label set, and
// returns their length in raw. It appends none if one of them is not as usualLabels wants it.
// It checks no rule. Copies have a fixed size, because a branch on each length would be
// mispredicted; so it declines labels at the end of raw's capacity too.
func appendUsualLabels(dst, raw []byte) (_ []byte, length int) {
	begin := len(dst)
	for length < len(raw) && raw[length] == tagLabelV1 {
		if cap(raw)-length < labelWindow {
			return dst[:begin], 0
		}
		if cap(dst)-len(dst) < labelWindow {
			dst = slices.Grow(dst, labelWindow)
		}
		from := (*[labelWindow]byte)(raw[length : length+labelWindow])
		if from[1] >= 0x80 {
			name, value, n := longLabel(raw[length:])
			if n == 0 {
				return dst[:begin], 0
			}
			dst = append(append(dst, byte(len(name))), name...)
			dst = append(binary.AppendUvarint(dst, uint64(len(value))), value...)
			length += n
			continue
		}
		to := (*[labelWindow]byte)(dst[len(dst) : len(dst)+labelWindow])
		name := int(from[3] & 0x7f)
		value := int(from[5+name] & 0x7f)
		length += 6 + name + value
		if from[3]|from[5+name] >= 0x80 || int(from[1]) != 4+name+value || length > len(raw) ||
			from[2] != 1<<3|wireBytes || from[4+name] != 2<<3|wireBytes {
			return dst[:begin], 0
		}
		*(*[16]byte)(to[:]) = [16]byte(from[3:])
		if name >= 16 {
			copy(to[:], from[3:4+name])
		}
		*(*[16]byte)(to[1+name:]) = [16]byte(from[5+name:])
		*(*[16]byte)(to[17+name:]) = [16]byte(from[21+name:])
		*(*[16]byte)(to[33+name:]) = [16]byte(from[37+name:])
		if value >= 48 {
			copy(to[1+name:], from[5+name:6+name+value])
		}
		dst = dst[:len(dst)+2+name+value]
	}
	return dst, length
}
