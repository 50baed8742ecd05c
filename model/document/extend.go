package document

import (
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/document/value"
)

// The limits before format 7.
const (
	shortIDBytesMax    = 4 << 10
	shortEntryBytesMax = 32 << 10
)

// extend precedes a write that older versions would misread. It refuses while the cluster has one.
// Each store that takes the transaction raises its format first, because of the key.
func (w *Writer) extend(what string) error {
	if may := w.store.options.MayExtend; may != nil {
		if err := may(); err != nil {
			return value.Errorf(value.NotImplemented, "", "%s needs data format 7: %v", what, err)
		}
	}
	w.tx.Set([]byte(keyspace.DocumentsExtendedKey), nil)
	return nil
}

// extendForEntries calls extend if the values of an index entry are long.
func (w *Writer) extendForEntries(entries [][]byte, id []byte) error {
	for _, entry := range entries {
		if len(entry)-len(id) > shortEntryBytesMax {
			return w.extend("an index entry of more than 32 KiB")
		}
	}
	return nil
}
