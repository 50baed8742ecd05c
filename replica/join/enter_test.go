package join

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAddressesOfThisMachineAreOneNode(t *testing.T) {
	local := func(at netip.Addr) bool { return at.String() == "192.0.2.1" || at.String() == "172.17.0.1" }
	for addresses, several := range map[string]bool{
		"127.0.1.1 192.0.2.1":           false,
		"127.0.1.1 127.0.0.1":           false,
		"127.0.1.1 203.0.113.1":         false, // behind NAT
		"192.0.2.1 172.17.0.1":          false,
		"192.0.2.2 2001:db8::2":         false,
		"192.0.2.2 ::ffff:192.0.2.2":    false,
		"127.0.1.1 192.0.2.1 192.0.2.2": true,
		"192.0.2.2 192.0.2.3":           true,
		"2001:db8::2 2001:db8::3":       true,
	} {
		var found []netip.Addr
		for text := range strings.FieldsSeq(addresses) {
			found = append(found, netip.MustParseAddr(text))
		}
		if got := ofSeveralMachines(found, local); (got != nil) != several {
			t.Errorf("%s: %v", addresses, got)
		}
	}
}
