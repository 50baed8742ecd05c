package window

import "github.com/varve-db/varve/chunks"

// AppendColumns adds floats and native histograms, as Append and AppendHistogram do.
func (w *Windows) AppendColumns(c *chunks.Columns, width int64) error {
	w.Append(c.Times, c.Values, width)
	for _, s := range c.Histograms {
		h, err := s.FloatHistogram()
		if err != nil {
			return err
		}
		w.AppendHistogram(s.Time, h, width)
	}
	return nil
}
