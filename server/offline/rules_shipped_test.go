package offline

import (
	"strings"
	"testing"
)

func TestShippedAlertsTellShortFaultsFromALongOne(t *testing.T) {
	var out strings.Builder
	if err := (RuleFiles{}).Test(t.Context(), &out, []string{"testdata/cluster_alerts_test.yml"}, nil); err != nil {
		t.Errorf("%v: %s", err, &out)
	}
}
