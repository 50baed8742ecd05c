package retention

import "time"

// HasRoom reports whether two more of the largest time windows fit below a size limit. A drop for
// the limit leaves room for less than one.
func HasRoom(parts []Partition, bytesMax uint64) bool {
	windows := map[int64]uint64{}
	var largest uint64
	for _, p := range parts {
		windows[p.End] += p.Bytes
		largest = max(largest, windows[p.End])
	}
	return totalBytes(parts)+2*largest <= bytesMax
}

// Droppable returns the bytes that the shortest retention would free.
func Droppable(parts []Partition, now time.Time) uint64 {
	return totalBytes(ExpiredBySize(asStored(parts), Policy{BytesMax: 1}, now))
}
