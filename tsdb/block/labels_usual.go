package block

import (
	"bytes"

	"github.com/varve-db/varve/series"
)

// boundName is the name le as it stands in a label set.
const boundName = "\x02le"

// usualCheck tells quickly that label sets have no fault, as series.Labels.Fault would. The buckets of a histogram
// are neighbours and agree up to their value of le, so it checks that beginning only once. Its zero value is ready.
type usualCheck struct {
	checked []byte // the beginning of an earlier set, which ends with boundName
	count   int    // of the whole labels in checked
}

// passes reports that a set has no fault. It gives up on a name or value of 128 bytes or more.
func (c *usualCheck) passes(ls series.Labels) bool {
	at, count := 0, 0
	resumes := len(c.checked) > 0 && bytes.HasPrefix(ls, c.checked)
	if resumes {
		at, count = len(c.checked)-len(boundName), c.count
	}
	var before []byte
	for ; at < len(ls); count++ {
		value := at + 1 + int(ls[at])
		if value >= len(ls) || ls[at]-1 >= 0x7f || ls[value]-1 >= 0x7f { // A length of 0 wraps around.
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
