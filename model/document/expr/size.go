package expr

import "github.com/varve-db/varve/model/document/value"

// SizeLimit bounds the bytes of a document or an array that is neither stored nor returned.
// A limit below 16 MiB counts as 16 MiB.
type SizeLimit int

// Check returns an error if size is over the limit.
func (l SizeLimit) Check(size int) error {
	if size <= value.DocumentBytesMax {
		return nil
	}
	return l.checkLarge(size)
}

func (l SizeLimit) checkLarge(size int) error {
	if l == 0 {
		return value.CheckSize(size)
	}
	if most := min(max(int(l), value.DocumentBytesMax), workBytesMax); size > most {
		return value.Errorf(value.QueryExceededMemoryLimit, "",
			"a document between two stages needs more than %d bytes of memory (documents.max-sort-bytes)", most)
	}
	return nil
}

// checkValue holds all but documents and arrays to 16 MiB.
func (l SizeLimit) checkValue(v value.Value) error {
	if v.Type != value.TypeDocument && v.Type != value.TypeArray {
		l = 0
	}
	return l.Check(len(v.Data))
}
