package agree

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestMemberRefusesDurabilityNoneByAReload(t *testing.T) {
	before := config.Defaults().Redis
	after := before
	after.Overrides = "2:durability=always"
	if err := needsRestart(before, after); err != nil {
		t.Error(err)
	}
	after.Overrides = "2:durability=none"
	for _, err := range []error{needsRestart(before, after), needsRestart(after, before)} {
		if err == nil || !strings.Contains(err.Error(), "needs a restart") {
			t.Errorf("got %v", err)
		}
	}
}
