package otlp

import (
	"fmt"
	"strings"

	"github.com/varve-db/varve/internal/readable"
)

// changes are what a request has lost although nothing was refused.
type changes struct {
	bareExemplars  int    // stored without their attributes
	bareExample    string // the series of the first
	gaugeExemplars int
	integers       bool // An integer was rounded.
	buckets        bool // A histogram's counts do not fit its bounds.
	// presumedRetries are native deltas that are like a stored sample whose sender is forgotten.
	presumedRetries int
	unreadZeros     error // why new series got no zeros
}

// Warning says what the request that was decoded last has lost although nothing was refused for it, or is empty.
func (d *Decoder) Warning() string {
	c := &d.changed
	var all []string
	if c.bareExemplars > 0 {
		all = append(all, fmt.Sprintf("the attributes of %s were left out, because the labels of an exemplar may have %d characters "+
			"together, for example in %s", readable.Plural(c.bareExemplars, "exemplar"), exemplarRunesMax, c.bareExample))
	}
	if c.gaugeExemplars > 0 {
		all = append(all, "a gauge keeps no exemplars, so the request has lost "+readable.Plural(c.gaugeExemplars, "exemplar"))
	}
	if c.integers {
		all = append(all, "integers above 2^53 were rounded, because a sample is a float")
	}
	if c.buckets {
		all = append(all, "buckets without a count or a bound were left out: a histogram needs one more count than bounds")
	}
	if c.presumedRetries > 0 {
		all = append(all, "the server took "+readable.Plural(c.presumedRetries, "delta")+" for a retry, because it has stored the same "+
			"times and value and does not remember the sender: if senders share the series, give each its own service.instance.id")
	}
	if c.unreadZeros != nil {
		all = append(all, "rate and increase will miss the first values of new series: "+c.unreadZeros.Error())
	}
	return strings.Join(all, "; ")
}

// exactly returns v as a float, and whether the float equals v.
func exactly(v int64) (float64, bool) {
	f := float64(v)
	return f, f < 1<<63 && int64(f) == v
}
