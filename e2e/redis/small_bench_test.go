//go:build e2e

package redis

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// BenchmarkSmallCollections compares the growth of resident memory, 100 s after the last write and its checkpoint.
// VARVE_SCALE multiplies the keys. All servers run side by side.
func BenchmarkSmallCollections(b *testing.B) {
	valkey, binary, scale := newerServer(b, "VARVE_VALKEY"), processtest.Binary(b), processtest.Number(b, "VARVE_SCALE", 1)
	rows := []struct {
		name, request string
		keys          int
	}{
		{"set of 10 integers", "SADD key:%010d 100 101 102 103 104 105 106 107 108 109", 300_000},
		{"sorted set of 10, members of 4 bytes", "ZADD key:%010d 0 mem0 1 mem1 2 mem2 3 mem3 4 mem4 5 mem5 6 mem6 7 mem7 8 mem8 9 mem9", 300_000},
		{"list of 10, elements of 5 bytes", "RPUSH key:%010d item0 item1 item2 item3 item4 item5 item6 item7 item8 item9", 300_000},
		{"hash of 5 short fields", "HSET key:%010d name ada city london born 1815 role admin plan basic", 500_000},
		{"string of 100 bytes with a TTL", "SET key:%010d " + strings.Repeat("v", 100) + " EX 86400", 500_000},
	}
	pairs, before := make([]pair, len(rows)), make([]figures, len(rows))
	for i := range rows {
		pairs[i] = pair{startProgram(b, valkey), startVarve(b, binary, "--redis.max-memory=1GiB")}
	}
	var filling sync.WaitGroup
	for i, row := range rows {
		for j, s := range pairs[i] {
			before[i][j] = s.anonymousBytes()
			filling.Go(func() { s.fill(row.keys*scale, row.request) })
		}
	}
	filling.Wait()
	for _, p := range pairs {
		p[1].awaitIdle()
	}
	time.Sleep(100 * time.Second)
	fmt.Print("\n| Bytes a key | Keys | Valkey resident | Varve resident | Ratio | `used_memory` | MB beside it | Peak, MB |\n")
	fmt.Println("|---|--:|--:|--:|--:|--:|--:|--:|")
	for i, row := range rows {
		keys := float64(row.keys * scale)
		var resident figures
		for j, s := range pairs[i] {
			resident[j] = (s.anonymousBytes() - before[i][j]) / keys
		}
		var used float64
		_, info, _ := strings.Cut(pairs[i][1].dial().Do("INFO", "memory"), "used_memory:")
		_, err := fmt.Sscanf(info, "%f", &used)
		check(b, err)
		fmt.Printf("| %s | %.0f | %.0f | %.0f | %.2f | %.0f | %.0f | %.0f |\n", row.name, keys, resident[0], resident[1], resident.ratio(),
			used/keys, (resident[1]*keys-used)/1e6, float64(pairs[i][1].peakResidentBytes())/1e6)
	}
}

// awaitIdle waits for the checkpoints, which can take minutes while the servers share few cores.
func (s *server) awaitIdle() {
	for before := 0.0; s.processorSeconds()-before > 0.1; time.Sleep(5 * time.Second) {
		before = s.processorSeconds()
	}
}

// anonymousBytes leaves out the pages of the binary, which the kernel may drop during the wait.
func (s *server) anonymousBytes() float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", s.Pid()))
	check(s.t, err)
	var size, resident, shared int
	_, err = fmt.Sscan(string(text), &size, &resident, &shared)
	check(s.t, err)
	return float64((resident - shared) * os.Getpagesize())
}
