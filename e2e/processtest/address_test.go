package processtest

import (
	"net"
	"net/netip"
	"testing"
)

func TestAnAddressIsFreeAndReserved(t *testing.T) {
	address := FreeAddress(t)
	if reserve(t, int(netip.MustParseAddrPort(address).Port())) {
		t.Errorf("another process could reserve %s", address)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
}
