package report

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/health"
)

func TestDamageComesBeforeAGoodOutlook(t *testing.T) {
	l := line{part: "disk"}
	l.fine("The disk lasts")
	l.say(health.Problem, "damage", "There is damage")
	if got := newReport(l.found).Parts[0].Findings; got[0].Kind != "damage" {
		t.Errorf("%+v", got)
	}
}

func TestSilencedAlertsNeedNoSilence(t *testing.T) {
	var a firingAlert
	a.Status.State = "suppressed"
	var l line
	l.sayFiring([]firingAlert{a}, 1)
	if got := l.found[0].Advice; got == "" || strings.Contains(got, "silence") {
		t.Errorf("the advice is %q", got)
	}
}
