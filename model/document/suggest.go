package document

import (
	"bytes"

	"github.com/varve-db/varve/model/document/extjson"
	"github.com/varve-db/varve/model/document/value"
)

// An index is suggested to a query that has read so many rows, and so many for each one that it needed.
const (
	suggestRowsMin  = 100
	suggestWasteMin = 10
)

// suggestIndex returns the key of an index that a closed cursor has lacked, or "".
func (c *Cursor) suggestIndex() string {
	r := &c.reading
	read := max(r.counts.keys, r.counts.documents)
	if read < suggestRowsMin || read < suggestWasteMin*(c.skipped+c.returned) {
		return ""
	}
	var key value.Builder
	for _, f := range r.planner.MissingIndex() {
		key.Add(f.Path.String(), direction(f.Descending))
	}
	if key.Len() == 0 {
		return ""
	}
	return cutJSON(key.Raw())
}

// appendShape appends a filter with its names and operators, and ? for each value or list of values.
// It ends soon after slowTextBytesMax.
func appendShape(dst []byte, v value.Value) []byte {
	brackets := "{}"
	if v.Type == value.TypeArray {
		brackets = "[]"
		if _, first := value.First(v.Data); first.Type != value.TypeDocument {
			return append(dst, '?')
		}
	} else if v.Type != value.TypeDocument {
		return append(dst, '?')
	}
	dst = append(dst, brackets[0])
	for name, item := range value.Fields(v.Data) {
		if len(dst) > slowTextBytesMax {
			break
		}
		if v.Type == value.TypeDocument {
			dst = append(extjson.AppendString(dst, name), ':')
		}
		dst = append(appendShape(dst, item), ',')
	}
	return append(bytes.TrimSuffix(dst, []byte(",")), brackets[1])
}
