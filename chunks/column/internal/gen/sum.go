package main

import (
	"bytes"
	"fmt"
	"strings"
)

// sumWidthMax is the widest value that is faster to count than to unpack.
const sumWidthMax = 8

// writeSums writes sumRow.
func writeSums(b *bytes.Buffer) {
	fmt.Fprintf(b, "import (\n\"encoding/binary\"\n\"math/bits\"\n)\n\nconst sumWidthMax = %d\n\n", sumWidthMax)
	fmt.Fprint(b, "// sumRow adds up 64 packed values of at most sumWidthMax bits, whose words are so many bytes\n// apart. It counts the bits of each weight.\n")
	fmt.Fprint(b, "func sumRow(src []byte, width, apart int) uint64 {\nswitch width {\n")
	for w := 1; w <= sumWidthMax; w++ {
		fmt.Fprintf(b, "case %d:\nreturn sumRow%d(src, apart)\n", w, w)
	}
	fmt.Fprint(b, "}\nreturn 0\n}\n\n")
	for w := 1; w <= sumWidthMax; w++ {
		fmt.Fprintf(b, "func sumRow%d(src []byte, apart int) uint64 {\nsum := 0\n", w)
		for k := range w {
			fmt.Fprintf(b, "x%d := binary.LittleEndian.Uint64(src[%d*apart:])\n", k, k)
		}
		for weight := range w {
			fmt.Fprintf(b, "sum += bits.OnesCount64(%s) << %d\n", bitsOfWeight(w, weight), weight)
		}
		fmt.Fprint(b, "return uint64(sum)\n}\n\n")
	}
}

// bitsOfWeight returns an expression that gathers one bit of each of 64 values in a word. With an
// odd width these bits lie at different places already. Otherwise the words repeat their places
// in groups, and each group is shifted to places of its own.
func bitsOfWeight(width, weight int) string {
	masks, groups := make([]uint64, width), width&-width
	for bit := weight; bit < 64*width; bit += width {
		masks[bit/64] |= 1 << (bit % 64)
	}
	var terms []string
	for k, mask := range masks {
		term := fmt.Sprintf("x%d&%#x", k, mask)
		switch shift := k/(width/groups) - weight%groups; {
		case shift > 0:
			term += fmt.Sprint("<<", shift)
		case shift < 0:
			term += fmt.Sprint(">>", -shift)
		}
		terms = append(terms, term)
	}
	return strings.Join(terms, " |\n")
}
