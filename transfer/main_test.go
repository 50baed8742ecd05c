package transfer

import (
	"os"
	"testing"
)

// TestMain keeps the folders on the disk, where make test would put them in memory. Prometheus
// allocates 512 MiB for each block that it writes, and only a disk does that at no cost.
func TestMain(m *testing.M) {
	if err := os.Unsetenv("GOTMPDIR"); err != nil {
		panic(err)
	}
	m.Run()
}
