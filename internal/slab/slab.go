package slab

// Slab is a block of which slices are handed out. Cutting its length to 0 takes them all back.
type Slab[T any] []T

// lengthMax is the length to which blocks grow. A full one lives on in what was taken of it.
const lengthMax = 1 << 17

// Take returns n elements with undefined contents.
func (s *Slab[T]) Take(n int) []T {
	if n > cap(*s)-len(*s) {
		*s = make([]T, 0, max(n, min(2*cap(*s), lengthMax)))
	}
	at := len(*s)
	*s = (*s)[:at+n]
	return (*s)[at : at+n : at+n]
}

// Clone returns a copy of list, or nil if it is empty.
func (s *Slab[T]) Clone(list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return append(s.Take(len(list))[:0], list...)
}
