package rows

// Raw is a row as nodes send it to each other. Without a value it is a deleted or damaged one.
type Raw struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value,omitempty"`
}

// Raw returns the rows of c.
func (c Contents) Raw() (all []Raw, err error) {
	for _, g := range c.Groups {
		value, err := Encode(g)
		if err != nil {
			return nil, err
		}
		all = append(all, Raw{g.ID.Key(), value})
	}
	for _, a := range c.Alerts {
		value, err := Encode(a)
		if err != nil {
			return nil, err
		}
		all = append(all, Raw{a.Group.AlertKey(a.ID), value})
	}
	for _, d := range c.Damaged {
		all = append(all, Raw{Key: d.Key})
	}
	return all, nil
}

// Decode is the reverse of Contents.Raw.
func Decode(all []Raw) (c Contents) {
	for _, row := range all {
		_ = c.decode(row.Key, row.Value) // damage is listed in c
	}
	return c
}
