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

// Scanner is the part of a Reader that reads ranges.
type Scanner interface {
	Scan(lower, upper []byte) (Iterator, error)
}

// Each visits the rows in [lower, upper) in order. Key and value are valid during the call.
// The first error ends it, whether of the store or of visit.
func Each(r Scanner, lower, upper []byte, visit func(key, value []byte) error) error {
	it, err := r.Scan(lower, upper)
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		value := it.Value()
		if it.Err() != nil {
			break
		}
		if err := visit(it.Key(), value); err != nil {
			return err
		}
	}
	return it.Err()
}

// Any reports whether [lower, upper) has a row.
func Any(r Scanner, lower, upper []byte) (bool, error) {
	it, err := r.Scan(lower, upper)
	if err != nil {
		return false, err
	}
	defer it.Close()
	return it.SeekGE(lower), it.Err()
}
