package samples

import (
	"testing"
)

func TestAStormOfAlertsLeavesRoomForOtherTenants(t *testing.T) {
	kept := boundClaims(map[string][]uint64{"a": make([]uint64, 100_000), "b": {1, 2}, "c": make([]uint64, 5000)})
	if a, b, c := len(kept["a"]), len(kept["b"]), len(kept["c"]); a != c || b != 2 || a+b+c != claimsMax {
		t.Errorf("kept %d, %d and %d claims", a, b, c)
	}
}
