package window

// Copy adds the bytes of entry i of a cell, under other numbers of its series and its shape.
// Entries build on earlier ones, so the writer takes a whole cell in this way, and nothing else
// until AppendTo.
func (c *CellWriter) Copy(from *Cell, i int, series, shape uint32) error {
	if i != c.entries {
		return corrupt("copy of entry %d behind %d entries", i, c.entries)
	}
	if err := c.begins(series); err != nil {
		return err
	}
	e := &from.Entries[i]
	c.bodies = append(c.bodies, from.row[e.from:e.to]...)
	c.tag(series, shape, e.to-e.from)
	return nil
}
