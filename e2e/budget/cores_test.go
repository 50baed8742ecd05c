//go:build e2e && linux

package budget

import (
	"encoding/json"
	"net/http"
	"testing"
)

// A pod without a CPU limit finds all cores of its machine, and the memory kept for each would exceed a small limit.
func TestASmallNodeUsesFewCoresOfALargeMachine(t *testing.T) {
	n := startNodeOn(t, 384, "--storage.memory-limit=256MiB")
	defer n.stop()
	response := must(http.Get("http://" + n.http + "/api/v1/status/runtimeinfo"))
	defer response.Body.Close()
	var info struct{ Data struct{ GOMAXPROCS int } }
	if err := json.NewDecoder(response.Body).Decode(&info); err != nil || info.Data.GOMAXPROCS != 8 {
		t.Errorf("GOMAXPROCS is %d, want 8; %v", info.Data.GOMAXPROCS, err)
	}
}
