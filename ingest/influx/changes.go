package influx

import "math/bits"

// Changes are what InfluxDB would keep of some lines, and a sample cannot.
type Changes struct {
	Integers bool // An integer was rounded.
	Database bool // A tag has replaced the name of the database.
	Policy   bool // A tag has replaced the name of the retention policy.
}

// Warn calls say with a sentence for each change.
func (c Changes) Warn(say func(string)) {
	if c.Integers {
		say("integers above 2^53 were rounded, because a sample is a float")
	}
	if c.Database {
		say("the name of the database was left out of lines that have a tag db")
	}
	if c.Policy {
		say("the name of the retention policy was left out of lines that have a tag rp")
	}
}

// fitsFloat reports whether a float64 holds v exactly.
func fitsFloat(v uint64) bool { return v <= 1<<53 || v>>bits.TrailingZeros64(v) < 1<<53 }
