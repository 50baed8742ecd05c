package block

import (
	"bytes"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	timesLookups = 8 // so many columns are looked up singly, before an iterator pays
	timesSteps   = 8 // so many steps take less than a seek
)

// timesRows reads the timestamp columns of a sealed generation. A seal numbers them in the order
// of their first series, so a reader of many targets mostly wants one of the next rows.
type timesRows struct {
	it    kv.Iterator // nil before timesLookups, and after a failure
	key   []byte
	asked uint32 // columns so far
	at    uint32 // the column that was asked for last
}

// get returns the row of a column, which is valid until the next call. A nil t looks each row up.
func (t *timesRows) get(r *Reader, number uint32) ([]byte, error) {
	if t == nil {
		return r.store.Get(r.key(familyTimes, number))
	}
	if t.it != nil && t.at == number { // walk has found it, or would have closed the iterator
		return t.it.Value(), nil
	}
	t.asked++
	if t.asked == timesLookups+1 {
		if it, err := r.store.Scan(r.key(familyTimes), r.key(familyTimes+1)); err == nil {
			t.it = it
			t.at = number
			t.key = r.key(familyTimes, number)
		}
	}
	if t.it != nil {
		if row := t.walk(number); row != nil {
			return row, nil
		}
		t.close() // only a lookup tells whether the damage is in this row
	}
	return r.store.Get(r.key(familyTimes, number))
}

// walk moves the iterator to a column, and returns its row or nil.
func (t *timesRows) walk(number uint32) []byte {
	t.key = keyspace.AppendUint32(t.key[:len(t.key)-4], number)
	valid := true
	if number <= t.at || number-t.at > timesSteps {
		valid = t.it.SeekGE(t.key)
		t.at = number
	}
	for ; valid && t.at < number; t.at++ {
		valid = t.it.Next()
	}
	if !valid || !bytes.Equal(t.it.Key(), t.key) {
		return nil
	}
	return t.it.Value()
}

func (t *timesRows) close() {
	if t.it != nil {
		_ = t.it.Close() // get has reported what could not be read
		t.it = nil
	}
}
