package clock

import (
	"time"
	"unsafe"
)

// timeWords is the beginning of a time.Time. Ext is the monotonic reading, if the time has one.
type timeWords struct {
	_   uint64
	ext int64
}

// Step returns what time.Now would have returned in the place of t, had the machine's clock been set ahead by d.
// Time.Add moves the monotonic reading too, and package time has no way to keep it.
func Step(t time.Time, d time.Duration) time.Time {
	stepped := t.Add(d)
	wall := stepped.Round(0)
	(*timeWords)(unsafe.Pointer(&stepped)).ext -= int64(d)
	// The check fails for a time without a monotonic reading, and would fail with another layout.
	if stepped.Equal(t) && stepped.Equal(wall) {
		return stepped
	}
	return wall
}
