package kv

import (
	"encoding/json"
	"errors"
)

// Put writes one row.
func Put(s interface {
	Apply(*Batch, Durability) error
}, key, value []byte, d Durability) error {
	var b Batch
	b.Set(key, value)
	return s.Apply(&b, d)
}

// GetJSON decodes a row into to. An absent row leaves to as it is, and is no error.
func GetJSON(r Reader, key []byte, to any) error {
	row, err := r.Get(key)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(row, to)
}
