package inflate

import "math/bits"

// A symbol is what a code stands for:
//
//	bits 16 to 31  a literal, or the base of a length or distance
//	bits 13 to 15  its kind
//	bits  8 to 11  how many extra bits follow the code
//	bits  0 to  3  the length of the code; 0 in a table means that it is longer than tableBits
type symbol uint32

const (
	literal symbol = 1 << 15
	end     symbol = 1 << 14
	invalid symbol = 1 << 13

	tableBits     = 10
	codeBitsMax   = 15
	literalsMax   = 288 // literals, the end of a block, and lengths
	distancesMax  = 32
	endOfBlock    = 256
	literalsUsed  = 286
	distancesUsed = 30
)

func (s symbol) length() uint { return uint(s & 15) }
func (s symbol) extra() uint  { return uint(s >> 8 & 15) }
func (s symbol) value() int   { return int(s >> 16) }

// The meanings of the two alphabets (RFC 1951, 3.2.5). Code lengths are read as literals.
var literalSymbols, distanceSymbols = alphabets()

func alphabets() (literals [literalsMax]symbol, distances [distancesMax]symbol) {
	for i := range endOfBlock {
		literals[i] = symbol(i)<<16 | literal
	}
	literals[endOfBlock] = end
	fill := func(symbols []symbol, base, perExtra int) {
		for i := range symbols {
			extra := max(i/perExtra-1, 0)
			symbols[i] = symbol(base<<16 | extra<<8)
			base += 1 << extra
		}
	}
	fill(literals[endOfBlock+1:literalsUsed-1], 3, 4)
	literals[literalsUsed-1] = 258 << 16
	fill(distances[:distancesUsed], 1, 2)
	for i := range 2 {
		literals[literalsUsed+i] = invalid
		distances[distancesUsed+i] = invalid
	}
	return literals, distances
}

// code is a canonical Huffman code.
type code struct {
	table  [1 << tableBits]symbol // by the next bits of the stream
	counts [codeBitsMax + 1]int   // of the codes of each length
	sorted [literalsMax]symbol    // in the order of their codes
}

// build sets the code from the length of each symbol's code. It reports whether the code is
// complete, or has at most one symbol of one bit.
func (c *code) build(lengths []uint8, meanings []symbol) bool {
	clear(c.counts[:])
	for _, n := range lengths {
		c.counts[n&codeBitsMax]++
	}
	var next [codeBitsMax + 1]int
	used, left := 0, 1
	for n := 1; n <= codeBitsMax; n++ {
		next[n] = used
		used += c.counts[n]
		left = 2*left - c.counts[n]
	}
	if left != 0 && (used > 1 || used != c.counts[1]) {
		return false
	}
	for i, n := range lengths {
		if n != 0 {
			c.sorted[next[n]] = meanings[i] | symbol(n)
			next[n]++
		}
	}
	// The table for n bits is that for one bit less twice, and the codes of n bits.
	c.table[0] = 0
	symbols, word := c.sorted[:used], uint16(0)
	for n := 1; n <= tableBits; n++ {
		copy(c.table[1<<(n-1):1<<n], c.table[:])
		for _, s := range symbols[:c.counts[n]] {
			c.table[bits.Reverse16(word)>>(16-n)] = s
			word++
		}
		symbols = symbols[c.counts[n]:]
		word <<= 1
	}
	return true
}

// long decodes a symbol that the table lacks, bit by bit.
func (c *code) long(stream uint64) symbol {
	word, index := 0, 0 // word counts from the first code of the present length
	for _, count := range c.counts[1:] {
		word = word<<1 | int(stream&1)
		stream >>= 1
		if word < count {
			return c.sorted[index+word]
		}
		word -= count
		index += count
	}
	return invalid
}
