package strong

import "github.com/varve-db/varve/kv"

// EncodeRows returns the entry of a batch that counts only under term. It serves logs that
// carry rows among entries of other kinds.
func EncodeRows(b *kv.Batch, term uint64) ([]byte, error) { return encodeRows(b, term) }

// DecodeRows adds the writes in the body of such an entry to b, and returns its term.
func DecodeRows(body []byte, b *kv.Batch) (term uint64, err error) { return decodeRows(body, b) }
