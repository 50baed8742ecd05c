package samples

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAStormOfAlertsLeavesRoomForOtherTenants(t *testing.T) {
	kept := boundClaims(map[string][]uint64{"a": make([]uint64, 100_000), "b": {1, 2}, "c": make([]uint64, 5000)})
	if a, b, c := len(kept["a"]), len(kept["b"]), len(kept["c"]); a != c || b != 2 || a+b+c != claimsMax {
		t.Errorf("kept %d, %d and %d claims", a, b, c)
	}
}

func TestNoAlertIsLeftToOrByAnOlderRelease(t *testing.T) {
	var h heard
	if err := json.Unmarshal([]byte(`{"rules":[1]}`), &h.hello); err != nil {
		t.Fatal(err)
	}
	h.notePromises(nil)
	said, err := json.Marshal([]any{hello{Claims: []uint64{1}}, Report{Claims: map[string][]uint64{"a": {1}}}})
	if err != nil || len(h.promised) > 0 || strings.Contains(string(said), `"rules"`) {
		t.Errorf("heard %v, and said %s (%v)", h.promised, said, err)
	}
}
