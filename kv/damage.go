package kv

import "errors"

// DamageError is damage whose end is known: an iterator can be moved behind it.
type DamageError struct {
	// Next is the first key behind the damage. After a move forwards nothing can be read
	// between the key that was sought, or the one behind the last that was read, and Next.
	// A move backwards may meet damage early, also such as lies in front of the lower
	// bound: between Next and the last key that was read there may be more, to be read
	// forwards.
	Next []byte
	Err  error
}

// Error names the damage.
func (e *DamageError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *DamageError) Unwrap() error { return e.Err }

// BehindDamage returns the first key behind the damage that err tells of, or nil if
// that is not known.
func BehindDamage(err error) []byte {
	var damage *DamageError
	if errors.As(err, &damage) {
		return damage.Next
	}
	return nil
}

// Mender is a Store that knows which files hold its rows.
type Mender interface {
	// RowsIn returns the spans of keys that the store still reads from a file.
	RowsIn(file string) ([]Flaw, error)
	// SetAside keeps the files in which rows of [lower, upper) are damaged, and returns their paths.
	SetAside(lower, upper []byte) ([]string, error)
}

// Flaw is a damaged file of a store.
type Flaw struct {
	File string // its name in the store's folder
	// Lower and Upper bound the keys that depend on it. Without them the whole store does.
	Lower, Upper []byte
	Reason       string
}

// File is a file of a store that holds rows. Later files have higher numbers.
type File struct {
	Name   string
	Number uint64
	Bytes  int64
}
