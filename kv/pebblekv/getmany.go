package pebblekv

import (
	"bytes"
	"slices"
)

// GetMany reads rows of one key-value family with one iterator, which opens each table once.
// It returns their values by key, with nil for an absent row. It leaves rows out after an error,
// or beyond bytesMax of values: the caller reads those with Get.
func (s *Store) GetMany(keys [][]byte, bytesMax int) map[string][]byte {
	keys = slices.Clone(keys)
	slices.SortFunc(keys, bytes.Compare)
	oneFamily := len(keys) > 0 && keyValue(keys[0]) && keys[0][0] == keys[len(keys)-1][0]
	if !oneFamily {
		return nil
	}
	if err := s.enter("get"); err != nil {
		return nil
	}
	defer s.leave()
	family, replacements := int(keys[0][0]), s.damage.replaced.number.Load()
	s.wantCache(smallBlockBytes * int64(len(keys)))
	values := s.getSorted(keys, bytesMax)
	if s.damage.replaced.await(replacements, family, family) {
		return nil
	}
	return values
}

func (s *Store) getSorted(keys [][]byte, bytesMax int) map[string][]byte {
	it, err := s.db.NewIter(s.gets.options[keys[0][0]])
	if err != nil {
		return nil
	}
	values := make(map[string][]byte, len(keys))
	// A seek to a greater key would first try the next rows, which is in vain for scattered keys.
	for _, key := range slices.Backward(keys) {
		if !s.gets.useFilters(key) {
			break
		}
		var value []byte
		it.ResetStats()
		found := it.SeekPrefixGE(key)
		if found {
			value, err = it.ValueAndErr()
		}
		loaded := it.Stats().InternalStats
		s.gets.count(int64(loaded.BlockBytes-loaded.BlockBytesInCache), len(value))
		bytesMax -= len(value)
		if err != nil || it.Error() != nil || bytesMax < 0 { // The next seek would clear the error.
			break
		}
		if found {
			value = append([]byte{}, value...)
		}
		values[string(key)] = value
	}
	if it.Close() != nil {
		return nil
	}
	return values
}
