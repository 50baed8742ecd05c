package column

// stretch is the positions [from, to) of a column. The zero value stands for no stretch.
type stretch struct{ from, to int }

// IntegersBetween is Integers for the positions [from, to) alone, of which there must be at
// least one. The rest of dst may get any contents.
func (s *Sequence) IntegersBetween(dst []int64, from, to int) error {
	if !s.holds(len(dst)) {
		return s.c.result()
	}
	d := &s.decoder.streams
	p := d.readStretch(&s.c, len(dst), stretch{from, to})
	if s.c.err != nil {
		return s.c.err
	}
	if p.steps() {
		d.stepsBetween(dst[:to], from, p)
		return nil
	}
	d.dense(p, len(dst))
	from = p.passed + p.skip(d.u[p.passed:from])
	predictInts[p.predictor][p.zigzag](dst[from:to], d.u[from:to], &p.prediction)
	return nil
}

// stepsBetween decodes dst[from:] of a column that changes only at the entries of its sparse stream.
func (s *streams) stepsBetween(dst []int64, from int, p *ints) {
	x := p.first
	for i, at := range s.at[:p.entries] {
		if int(at) >= len(dst) {
			break
		}
		if int(at) > from {
			fillRun(dst, from, int(at), x)
			from = int(at)
		}
		x += p.residual(s.u[i])
	}
	fill(dst[from:], x)
}

// packedBetween decodes a packed stream of n differences without zigzag or divisor. It unpacks
// only the rows of 64 values that hold wanted ones, and adds those before them to the first integer.
func (s *streams) packedBetween(c *cursor, n int, wanted stretch) {
	p := &s.column
	p.passed = wanted.from / laneSize * laneSize
	sum := uint64(0)
	for at := 0; at < n && c.err == nil; at += blockSize {
		u := s.u[at:min(at+blockSize, n)]
		width, patches, src := c.blockHead(len(u))
		if c.err != nil {
			return
		}
		passed := max(min(p.passed-at, len(u)), 0)
		sum += unpackBetween(u, src, width, stretch{passed, min(wanted.to-at, len(u))})
		for _, position := range c.take(patches) {
			var high uint64
			if rest := c.src[c.off:]; len(rest) > 0 && rest[0] < 0x80 {
				high = uint64(rest[0])
				c.off++
			} else {
				high = c.uvarint()
			}
			switch {
			case int(position) >= len(u) || high>>(64-width) != 0:
				c.fail("bad patch")
				return
			case int(position) < passed:
				sum += high << width
			default:
				u[position] |= high << width
			}
		}
	}
	p.first += int64(sum) + int64(p.passed)*p.base
}

// unpackBetween unpacks a stretch of a block, and returns the sum of the values before it. The
// stretch begins with a row.
func unpackBetween(u []uint64, src []byte, width int, wanted stretch) (sum uint64) {
	full := len(u) == blockSize
	for at := 0; at < wanted.to; at += laneSize {
		row, apart := src[at/8*width:], 8
		if full {
			row, apart = src[at/8*min(width, 1):], 32
		}
		switch {
		case at < wanted.from && width <= sumWidthMax:
			sum += sumRow(row, width, apart)
			continue
		case full:
			unpackLane[width]((*[laneSize]uint64)(u[at:]), row)
		default:
			unpackTail(u[at:min(at+laneSize, len(u))], row, width)
		}
		if at < wanted.from {
			sum += sumOf(u[at : at+laneSize])
		}
	}
	return sum
}
