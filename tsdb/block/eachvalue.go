package block

// EachValue calls visit with each value of a label, and keeps none.
func (r *Reader) EachValue(name string, visit func(value string)) error {
	it, err := r.store.Scan(r.key(familyPostings), r.key(familyPostings+1))
	if err != nil {
		return err
	}
	defer it.Close()
	m := matching{reader: r, it: it}
	return m.values(name, "", func(value []byte) bool {
		visit(string(value))
		return false
	}, nil)
}
