package retention

import (
	"fmt"
	"testing"
	"time"
)

func TestWidthsArePromisedBySettingsAndByATenantsRules(t *testing.T) {
	p := Policy{Widths: []time.Duration{time.Hour}, Rules: Rules{
		{Tenant: "shop", Resolution: Windows5m}, {Resolution: Windows1h}, {Resolution: Raw, Keep: time.Hour}, {Resolution: Any},
	}}
	if got := fmt.Sprint(p.Promised("shop"), p.Promised("dev")); got != "[5m0s 1h0m0s] [1h0m0s]" {
		t.Errorf("promised: %s", got)
	}
	now := time.UnixMilli(0).Add(time.Hour)
	if got := fmt.Sprint(p.Keeps("dev", Raw, 0, now), p.Keeps("dev", Raw, 1, now), p.Keeps("dev", Windows1h, 0, now)); got != "false true true" {
		t.Errorf("kept: %s", got)
	}
	if all := (History{Policy: p, Formers: []Former{{Policy: Policy{Keep: time.Hour}}}}).Policies(); len(all) != 2 || all[1].Keep != time.Hour {
		t.Errorf("policies: %+v", all)
	}
}
