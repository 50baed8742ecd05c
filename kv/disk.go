package kv

// Disk is one node's storage below a Store.
type Disk interface {
	SpaceUser
	// Backlogged reports whether writes come faster than they are flushed.
	Backlogged() bool
	// SyncLog makes all applied batches durable, even if the store syncs only at intervals.
	SyncLog() error
	// Doubt reports a row that the caller has read and cannot use. After nil the caller may skip
	// the row. After an error another replica has to answer, and this one refuses writes.
	Doubt(key []byte, cause error) error
}

// SpaceUser accounts for the space of a Disk.
type SpaceUser interface {
	Room() Room
	// Spare returns the free bytes above the reserve, which are negative once the reserve is in use.
	// A disk that cannot be measured returns 0 and false.
	Spare() (bytes int64, known bool)
	// Usage estimates the bytes on disk of the keys in [lower, upper).
	Usage(lower, upper []byte) (uint64, error)
	// Garbage reports that size bytes under key were deleted or replaced, so that they are freed sooner.
	Garbage(key []byte, size int)
	// Overwritten is Garbage for bytes whose place as many new ones have taken. They may be freed later.
	Overwritten(key []byte, size int)
}

// ReportReplaced tells disk that a row of oldSize bytes now has newSize, which is 0 after a deletion.
func ReportReplaced(disk SpaceUser, key []byte, oldSize, newSize int) {
	if both := min(oldSize, newSize); both > 0 {
		disk.Overwritten(key, both)
	}
	if oldSize > newSize {
		disk.Garbage(key, oldSize-newSize)
	}
}

// Room says how full a disk is.
type Room int32

// Each level implies the limits of the levels before it.
const (
	Plenty   Room = iota
	Reserved      // Only batches that free space or use the reserve are accepted.
	Low           // Tables are refused.
	Stuck         // Deletions are refused too; a few kilobytes may still use the reserve.
)

// NoDisk is the Disk of a store in memory. It always has room.
type NoDisk struct{}

// Room implements Disk.
func (NoDisk) Room() Room { return Plenty }

// Spare implements Disk.
func (NoDisk) Spare() (bytes int64, known bool) { return 0, false }

// Usage implements Disk.
func (NoDisk) Usage(_, _ []byte) (uint64, error) { return 0, nil }

// Garbage implements Disk.
func (NoDisk) Garbage([]byte, int) {}

// Overwritten implements Disk.
func (NoDisk) Overwritten([]byte, int) {}

// Backlogged implements Disk.
func (NoDisk) Backlogged() bool { return false }

// SyncLog implements Disk.
func (NoDisk) SyncLog() error { return nil }

// Doubt implements Disk.
func (NoDisk) Doubt([]byte, error) error { return nil }
