package kv

import "bytes"

// Walk visits the rows in [lower, upper) in order, until visit returns false. Key and value
// are valid during the call. Walk skips damage whose end is known, and reports it with the last
// key that it read or sought. Any other failure ends the walk.
func Walk(r Reader, lower, upper []byte, damaged func(key []byte, err error), visit func(key, value []byte) bool) error {
	it, err := r.Scan(lower, upper)
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }() // it repeats the error that Err has returned
	last := bytes.Clone(lower)
	for ok := it.SeekGE(lower); ; {
		if ok {
			key, value := it.Key(), it.Value()
			last = append(last[:0], key...)
			if it.Err() == nil {
				if !visit(key, value) {
					return nil
				}
				ok = it.Next()
				continue
			}
		}
		err := it.Err()
		next := BehindDamage(err)
		if bytes.Compare(next, last) <= 0 {
			return err
		}
		damaged(last, err)
		if upper != nil && bytes.Compare(next, upper) >= 0 {
			return nil
		}
		last = append(last[:0], next...)
		ok = it.SeekGE(next)
	}
}
