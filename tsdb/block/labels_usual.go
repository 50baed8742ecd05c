package block

import (
	"bytes"

	"github.com/varve-db/varve/series"
)

// Reader.Labels checks each label set that it reads from disk, so that damage does not reach a query. The full check is
// series.Labels.Fault. This file has a quicker one for usual sets, and only the sets that it does not pass get the full one.
//
// A stored label set has its names and values by turns, each behind its length. A length below 128 takes one byte.

// boundName is the label name le with its length, as it stands in a label set.
const boundName = "\x02le"

// usualCheck passes label sets whose names ascend, and whose names and values have 1 to 127 bytes. The buckets of a
// histogram are neighbours and agree up to their value of le, so it checks that beginning only once. Its zero value is ready.
type usualCheck struct {
	checked []byte // the beginning of an earlier set, which ends with boundName
	count   int    // of the whole labels in checked
}

// passes reports that a set is well-formed. False means only that the set needs the full check.
func (c *usualCheck) passes(ls series.Labels) bool {
	at, count := 0, 0
	resumes := len(c.checked) > 0 && bytes.HasPrefix(ls, c.checked)
	if resumes {
		at, count = len(c.checked)-len(boundName), c.count
	}
	var before []byte
	for ; at < len(ls); count++ {
		value := at + 1 + int(ls[at])
		if value >= len(ls) || !isShortLength(ls[at]) || !isShortLength(ls[value]) {
			return false
		}
		name := ls[at+1 : value]
		ascends := before == nil || before[0] < name[0] || bytes.Compare(before, name) < 0 // The first bytes mostly decide.
		if !ascends {
			return false
		}
		if !resumes && string(ls[at:value]) == boundName {
			c.checked, c.count = append(c.checked[:0], ls[:value]...), count
		}
		before, at = name, value+1+int(ls[value])
	}
	return at == len(ls) && count <= series.LabelsMax
}

// isShortLength reports whether a byte is a whole length, and not 0.
func isShortLength(b byte) bool { return b > 0 && b < 0x80 }
