package strong

import "github.com/varve-db/varve/kv"

// Parts returns the entries in which a batch travels.
func Parts(b *kv.Batch) (all [][]byte) {
	whole, err := EncodeRows(b, anyTerm)
	if err != nil {
		panic(err)
	}
	for at := 0; at < len(whole); {
		part, end := appendPart(nil, whole, at)
		all, at = append(all, part), end
	}
	return all
}
