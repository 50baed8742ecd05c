package column

// Describe returns what src, a column of n values, says about itself. For the
// columns of a cell use CellReader.Info, which follows references.
func Describe(src []byte, n int) (Info, error) {
	c := cursor{src: src}
	info := c.info(n)
	return info, c.result()
}

// Len returns how many bytes are left.
func (s *Sequence) Len() int { return len(s.c.src) - s.c.off }
