//go:build e2e

package redis

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// BenchmarkLargeKeys shows what one client's large key costs another client. The goal is a p99.9
// below 20 ms. VARVE_ELEMENTS sets the size.
func BenchmarkLargeKeys(b *testing.B) {
	n := processtest.Number(b, "VARVE_ELEMENTS", 5_000_000)
	fmt.Printf("\n| %d elements | Reply, ms | Other client: p99.9, ms | Maximum, ms | Peak resident, MB |\n|---|--:|--:|--:|--:|\n", n)
	half := strconv.Itoa(n / 2)
	for _, row := range []struct{ fill, change, count, left string }{
		{"HSET k field:%d v", "RENAME k renamed", "HLEN renamed", strconv.Itoa(n)},
		{"RPUSH k %d", "LTRIM k -" + half + " -1", "LLEN k", half},
		{"ZADD k %d member:%[1]d", "ZREMRANGEBYRANK k " + half + " -1", "ZCARD k", half},
		{"XADD k * f %d", "XTRIM k MAXLEN " + half, "XLEN k", half},
	} {
		if !strings.Contains(row.change, os.Getenv("VARVE_LOAD")) {
			continue
		}
		s := startVarve(b, processtest.Binary(b))
		s.fill(n, row.fill)
		s.beside(row.change)
		s.stop(syscall.SIGTERM)
		began := time.Now()
		s.start(b, s.Args)
		fmt.Printf("| restart, until PING | %d | | | |\n", time.Since(began).Milliseconds())
		if left := s.beside(row.count); left != ":"+row.left {
			b.Fatalf("%s: got %s, want %s", row.count, left, row.left)
		}
		s.beside("PEXPIRE " + strings.Fields(row.count)[1] + " 1")
		s.Kill()
	}
}

// beside runs a command. Meanwhile, and for the background work after it, another client sets a key each
// millisecond. A latency counts from when the request was due, so a pause counts for all that it delays.
func (s *server) beside(command string) string {
	const aftermath = 4 * time.Second
	var millis []float64
	var ended atomic.Bool
	var running sync.WaitGroup
	var failure error
	c, other := s.dial(), s.dial()
	running.Go(func() {
		for due := time.Now(); !ended.Load() && failure == nil; due = due.Add(time.Millisecond) {
			if early := time.Until(due); early > 0 {
				time.Sleep(early)
				due = time.Now() // Oversleeping is not the server's.
			}
			_, failure = other.Client.Do("SET", "small", "value")
			millis = append(millis, time.Since(due).Seconds()*1e3)
		}
	})
	began := time.Now()
	reply, err := c.Client.Do(strings.Fields(command)...)
	took := time.Since(began)
	time.Sleep(aftermath)
	ended.Store(true)
	running.Wait()
	if err != nil || failure != nil || reply[0] == '-' {
		s.t.Fatalf("%s: %s, %v; the other client: %v", command, reply, err, failure)
	}
	slices.Sort(millis)
	fmt.Printf("| %s | %.1f | %.1f | %.1f | %d |\n",
		command, took.Seconds()*1e3, millis[len(millis)*999/1000], millis[len(millis)-1], s.peakResidentBytes()/1e6)
	return strings.TrimSpace(string(reply))
}

func (s *server) peakResidentBytes() int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	check(s.t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kibibytes, err := strconv.Atoi(strings.Fields(rest)[0])
	check(s.t, err)
	return kibibytes << 10
}
