package fulldisk

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
)

func TestADiskThatHoversIsOneAlert(t *testing.T) {
	var second int64
	var sent []string
	a := Alarm{
		Now: func() time.Time { return time.Unix(second, 0) }, ExternalURL: func() string { return "" },
		Faulty: func() []string { return map[int64][]string{10: {"n1", "n1"}, 40: {"n1"}}[second] },
		Sends:  func() bool { return second >= 60 }, // The node becomes the leader.
		Send: func(a *notifier.Alert) {
			sent = append(sent, fmt.Sprint(second, ": ", a.StartsAt.Unix(), "-", a.EndsAt.Unix()))
		},
	}
	for episodes := map[string]*episode{}; second < 200; second++ {
		a.look(episodes)
	}
	if got, want := strings.Join(sent, ", "), "60: 10-300, 75: 10-315, 90: 10-330, 100: 10-100"; got != want {
		t.Errorf("sent %s, want %s", got, want)
	}
}

func TestTheAlertHasTheTextsOfItsRule(t *testing.T) {
	rules, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	alert := Alarm{Fault: Full, ExternalURL: func() string { return "" }}.alert("n1", time.Time{}, time.Time{})
	_, rule, _ := strings.Cut(string(rules), "- alert: "+alert.Name())
	rule, _, _ = strings.Cut(rule, "- alert: ")
	alert.Annotations.Range(func(l labels.Label) {
		if !strings.Contains(rule, l.Value) {
			t.Errorf("the rule lacks %v", l)
		}
	})
}
