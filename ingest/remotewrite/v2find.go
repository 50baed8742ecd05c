package remotewrite

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/series"
)

// symbolsTextMax bounds the labels that findSymbols spells out. Two bytes of a request may stand for a long label.
const symbolsTextMax = 4 << 10

// findSymbols returns the number of the known series with the label references refs, which may be in any order;
// otherwise 0. It serves a series of 2.0 that was not expected next.
func (a *lookahead) findSymbols(refs []uint32, symbols *series.Symbols) uint32 {
	if a.finder == nil || len(refs)%2 != 0 || len(refs) > 2*sortedLabelsMax {
		return 0
	}
	size := 0
	for _, ref := range refs {
		if uint(ref) >= uint(len(symbols.Places)) || symbols.Places[ref].Length > uint32(symbolsTextMax-size) {
			return 0
		}
		size += int(symbols.Places[ref].Length)
	}
	var names [sortedLabelsMax]uint8 // indices in refs, in order of name
	for i := range len(refs) / 2 {
		name := symbols.Text(refs[2*i])
		j := i
		for ; j > 0 && bytes.Compare(name, symbols.Text(refs[names[j-1]])) < 0; j-- {
			names[j] = names[j-1]
		}
		names[j] = uint8(2 * i)
	}
	text := a.text[:0]
	for _, i := range names[:len(refs)/2] {
		name, value := symbols.Text(refs[i]), symbols.Text(refs[i+1])
		text = protowire.AppendBytes(protowire.AppendBytes(text, name), value)
		symbols.PairBytesMax = max(symbols.PairBytesMax, len(name)+len(value))
	}
	a.text = text
	a.sets[0] = text
	a.finder.FindAll(a.sets[:1], a.numbers[:1])
	if a.numbers[0] != 0 {
		a.finder.Pass(a.numbers[0], true)
	}
	return a.numbers[0]
}
