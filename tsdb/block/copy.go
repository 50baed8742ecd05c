package block

// AppendKey appends the key that a row of another generation has in this one.
func (id ID) AppendKey(dst, key []byte) []byte {
	return append(append(dst, id.Prefix()...), key[prefixBytes:]...)
}

// FamilyOf returns the start of a row's key up to its family. A SealWriter gives the rows of one
// family in key order.
func FamilyOf(key []byte) []byte { return key[:min(len(key), prefixBytes+1)] }
