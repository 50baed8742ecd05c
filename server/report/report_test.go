package report

import (
	"context"
	"encoding/json"
	"slices"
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

func TestTargetsThatLackMemoryGetTheirOwnAdvice(t *testing.T) {
	l := line{source: source{get: func(_ context.Context, _ string, response any) error {
		return json.Unmarshal([]byte(`{"data": {"activeTargets": [{"health": "up"},
			{"health": "down", "lastError": "connection refused"},
			{"health": "down", "lastErrorType": "memory", "lastError": "memory limit exceeded: the page and its series need more"}]}}`), response)
	}}}
	l.targets(t.Context())
	if f := l.found; len(f) != 2 || f[0].Advice != advice["targets-down"] || f[1].Advice != adviceMemory || f[0].Figure != "2 of 3 down" {
		t.Errorf("%+v", f)
	}
}

func TestSilentTargetsAreAProblemOfTheTargets(t *testing.T) {
	l := line{part: "alerts", source: source{get: func(_ context.Context, path string, response any) error {
		if path != "/api/v1/rules" {
			return ErrNoRoute
		}
		return json.Unmarshal([]byte(`{"data": {"groups": [{"rules": [{"name": "builtin:target_silent", "series": 2}]}]}}`), response)
	}}}
	l.alerts(t.Context())
	if f := l.found[0]; f.Part != "targets" || f.Severity != health.Problem || f.Figure != "2 silent" {
		t.Errorf("%+v", f)
	}
}

func TestEachDisappearedHostIsNamed(t *testing.T) {
	l := line{part: "alerts", source: source{get: func(_ context.Context, path string, response any) error {
		if path != "/api/v1/rules" {
			return ErrNoRoute
		}
		return json.Unmarshal([]byte(`{"data": {"groups": [{"rules": [{"name": "HostDisappeared", "alerts": [
			{"state": "firing", "labels": {"builtin": "hosts", "agent": "alloy", "instance": "localhost:9100", "host": "b"}},
			{"state": "firing", "labels": {"builtin": "hosts", "agent": "alloy", "instance": "a:9100"}},
			{"state": "pending", "labels": {"builtin": "hosts", "agent": "alloy", "instance": "rebooting"}},
			{"state": "firing", "labels": {"instance": "of another rule"}}]}]}]}}`), response)
	}}}
	l.alerts(t.Context())
	want := details("a:9100 of the agent alloy", "localhost:9100 (b) of the agent alloy")
	if f := l.found[0]; f.Part != "targets" || f.Severity != health.Warning || !slices.Equal(f.Details, want) {
		t.Errorf("%+v", f)
	}
}
