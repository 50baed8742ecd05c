package processtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// The ports of tests are below those that systems hand out for port 0 and for outgoing connections.
// Otherwise any listener or client could get the port of a server that is not up yet, or restarts.
const (
	portMin = 10000
	portMax = 32000
)

var givenPorts sync.Map

// FreeAddress returns a loopback address that nobody listens at. No other test gets it before t ends,
// also in another process.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for range 1000 {
		port := (portMin + rand.IntN(portMax-portMin)) &^ 1
		if _, given := givenPorts.LoadOrStore(port, true); !given && reserve(t, port) {
			return loopback(port)
		}
	}
	t.Fatal("there is no free port")
	return ""
}

// reserve reports whether an even port is free. It listens at the next port until t ends, as a lock
// that other processes see.
func reserve(t testing.TB, port int) bool {
	lock, err := net.Listen("tcp", loopback(port+1))
	if err != nil {
		return false
	}
	t.Cleanup(func() { _ = lock.Close() })
	probe, err := net.Listen("tcp", loopback(port))
	return err == nil && probe.Close() == nil
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }
