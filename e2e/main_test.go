//go:build e2e

package e2e

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// patience is how long a test waits for what a loaded machine may do slowly.
const patience = 90 * time.Second

// sendingTime is how long the senders send.
func sendingTime(t testing.TB) time.Duration {
	t.Helper()
	if d, soak := soakTime(t); soak && os.Getenv("E2E_SECONDS") == "" {
		return d
	}
	return time.Duration(processtest.Number(t, "E2E_SECONDS", 60)) * time.Second
}

// killRounds is how often a server under writers is killed.
func killRounds(t testing.TB) int {
	t.Helper()
	rounds := 5
	if _, soak := soakTime(t); soak {
		rounds = 200
	}
	return processtest.Number(t, "E2E_KILL_ROUNDS", rounds)
}

func soakTime(t testing.TB) (time.Duration, bool) {
	t.Helper()
	text := os.Getenv("VARVE_SOAK")
	if text == "" {
		return 0, false
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		t.Fatalf("VARVE_SOAK is %q, it must be a duration", text)
	}
	return d, true
}

// dice returns the random numbers of a test, whose seed it logs.
func dice(t testing.TB) *rand.Rand {
	t.Helper()
	seed := processtest.Number(t, "E2E_SEED", 1+rand.IntN(1<<30))
	t.Logf("E2E_SEED=%d", seed)
	return rand.New(rand.NewPCG(uint64(seed), 0))
}

// wait polls until done reports true, or fails the test after patience.
func wait(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !eventually(patience, done) {
		t.Fatalf("waited %v in vain until %s", patience, what)
	}
}

// eventually polls until done reports true, or returns false after within.
func eventually(within time.Duration, done func() bool) bool {
	deadline := time.Now().Add(within)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		if time.Now().After(deadline) {
			return false
		}
		<-tick.C
	}
	return true
}
