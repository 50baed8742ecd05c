package rules

import (
	"os"
	"testing"
	"time"
)

func TestTheGapOfAnOutageOfWeeksFiresNoAlert(t *testing.T) {
	simulate(t, func(_ *testing.T, n *node) {
		n.define("{alert: A, expr: absent(x)}")
		n.feed(3, 1)
		n.stop()
		time.Sleep(25 * 24 * time.Hour)
		n.start()
		n.expect(1, "pending", "")
	})
}

// At the start it would race with the first flush of the embedded Alertmanager.
func TestAStoredResolutionIsRepeatedAtTheFirstRound(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("old.yml", "{alert: A, expr: switch}")
		n.reload()
		n.expect(1, "firing", "firing")
		n.on.Store(false)
		n.expect(1, "", "resolved")
		must(t, os.Rename(n.path("old.yml"), n.path("new.yml")))
		n.restart(0)
		n.expect(0, "", "")
		n.expect(1, "", "resolved")
	})
}
