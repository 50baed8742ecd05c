package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// onAFullDisk fills the disk while x is 1 in two regions. Live stores x in some regions for some minutes.
func onAFullDisk(t *testing.T, groups []string, test func(n *node, live func(minutes int, v float64, regions ...string))) {
	inRegion(t, groups, func(_ *testing.T, n *node) {
		n.start()
		live := func(minutes int, v float64, regions ...string) {
			for range minutes {
				for _, region := range regions {
					n.store(time.Now(), v, "x", "region", region)
				}
				n.wait(1)
			}
		}
		live(4, 1, "eu", "us")
		n.takeSent()
		n.disk.full.Store(true)
		test(n, live)
	})
}

func TestAFullDiskResolvesNoAlert(t *testing.T) {
	const rules = "{alert: A, expr: x == 1}, {alert: Gone, expr: absent(x)}, {alert: Late, expr: 'min(x) == 1', for: 5m}"
	for _, outage := range []string{"", "restart", "leader change"} {
		t.Run(outage, func(t *testing.T) {
			onAFullDisk(t, []string{rules}, func(n *node, live func(int, float64, ...string)) {
				n.disk.reserve.Store(outage != "") // Without an outage nothing needs a write.
				n.wantAlerts(90, "Aeu firing?, Aus firing?, Gone firing?, Late firing?")
				if outage != "" {
					outages[outage](n, 1)
					n.wantAlerts(0, "Aeu firing?, Aus firing?, Gone firing?, Late firing?")
				}
				for _, minutes := range []int{5, 1} {
					sent := n.expect(minutes, "firing firing firing firing", "firing")
					if len(sent) < 4 || !strings.Contains(sent[len(sent)-1].Annotations.Get(gapAnnotation), "full disk") {
						n.t.Fatalf("sent: %v", sent)
					}
				}
				n.disk.full.Store(false)
				n.wantAlerts(1, "Aeu firing?, Aus firing?, Gone firing?, Late firing?") // The senders are slow.
				if said := fmt.Sprint(n.groups()[0].Rules[0].Warnings); !strings.Contains(said, "full disk") {
					n.t.Errorf("the rule warns of %s", said)
				}
				live(1, 0, "eu")
				n.wantAlerts(0, "Aus firing?, Gone firing?, Late firing?")
				live(1, 0, "eu") // The series of us has ended meanwhile.
				n.wantAlerts(0, "")
			})
		})
	}
}

func TestAFullDiskIsNoReasonForVarveDown(t *testing.T) {
	const rules = "{record: refused, expr: vector(1)}, {alert: VarveDown, expr: absent(x)}, {alert: Gone, expr: absent(x)}"
	onAFullDisk(t, []string{rules}, func(n *node, _ func(int, float64, ...string)) {
		n.wantAlerts(10, "Gone firing?")
	})
}

func TestRangesAndRecordingsGetTheirInputBackAfterAFullDisk(t *testing.T) {
	groups := []string{"{alert: A, expr: 'sum(delta(x[3m])) == 0'}, {alert: B, expr: y == 2}", "{record: y, expr: sum(x)}"}
	for _, backlog := range []int{0, 1} {
		onAFullDisk(t, groups, func(n *node, live func(int, float64, ...string)) {
			n.wait(10)
			n.disk.full.Store(false)
			n.wait(backlog)
			live(8, 1, "eu", "us")
			n.expect(0, "firing firing", "firing")
			live(2, 5, "eu", "us")
			n.wantAlerts(0, "")
		})
	}
}

func TestAShortFullDiskKeepsNoAlertWhoseSeriesGoOn(t *testing.T) {
	const rules = `{record: y, expr: max by (region) (x)}, {alert: A, expr: y == 1},
		{alert: B, expr: 'x == 1 and predict_linear(x[6h], 60) < 20'}`
	onAFullDisk(t, []string{rules}, func(n *node, live func(int, float64, ...string)) {
		n.wait(1)
		n.disk.full.Store(false)
		live(1, 0, "eu") // The sender of us has retired.
		n.wantAlerts(0, "Aus firing?, Bus firing?")
		live(5, 0, "eu")
		for range 3 {
			n.wantAlerts(0, "")
			live(1, 1, "eu")
			n.wantAlerts(0, "Aeu firing, Beu firing?")
			live(1, 0, "eu")
		}
	})
}
