package rules

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/series"
)

const shopObject, mailObject = ObjectPrefix + "shop/a", ObjectPrefix + "mail/a"

// setObject gives an object one group with these rules.
func (n *node) setObject(source, rules string, refusal error) {
	groups, err := n.parser.Object(source, []byte("groups: [{name: g, interval: 1m, rules: ["+rules+"]}]"), true)
	must(n.t, err)
	n.SetObjects(map[string]*Object{source: {Groups: groups, Err: refusal}}, true)
}

func TestAnObjectChangesOnlyItsOwnGroups(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.writeFile("a.yml", "{alert: OfFile, expr: switch}")
		n.reload()
		n.setObject(shopObject, "{alert: OfShop, expr: switch}", nil)
		n.expect(1, "firing firing", "firing")

		n.writeFile("a.yml", "") // half edited
		n.setObject(mailObject, "{record: r, expr: switch}", nil)
		n.expect(2, "firing firing", "firing")

		n.writeFile("a.yml", "{alert: OfFile, expr: switch}")
		n.reload()
		n.expect(2, "firing firing", "firing")
	})
}

func TestARefusedObjectIsReportedAndHoldsNoOtherAlert(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.setObject(shopObject, "{alert: A, expr: switch}", nil)
		n.setObject(mailObject, "{record: r, expr: switch}", errors.New("refused"))
		n.expect(1, "firing", "firing")
		report, err := n.Report(series.DefaultTenant)
		must(t, err)
		if e := report.SourceErrors; len(e) != 1 || e[0].File != mailObject || !e[0].LastGoodInUse {
			t.Errorf("the errors are %+v", e)
		}
		n.SetObjects(map[string]*Object{shopObject: nil}, true)
		n.wait(5)
		if sent := n.takeSent(); len(sent) == 0 || sent[len(sent)-1].kind != "resolved" {
			t.Errorf("the alert of the deleted object has not resolved: %v", sent)
		}
	})
}

func TestAlertsWaitUntilTheObjectsAreListed(t *testing.T) {
	const rule = "{alert: A, expr: switch, for: 10m}"
	for name, deleted := range map[string]bool{"it exists": false, "it was deleted": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *node) {
				n.setObject(shopObject, rule, nil)
				n.expect(12, "firing", "firing")
				n.group.Resign()
				n.restart(0) // as a new node, which has the stored alerts and no objects
				n.SetObjects(nil, false)
				n.group.Lead()
				n.expect(2, "", "")
				if deleted {
					n.SetObjects(nil, true)
					n.expect(2, "", "resolved")
					return
				}
				n.setObject(shopObject, rule, nil)
				n.expect(1, "firing", "firing")
			})
		})
	}
}

func TestTheTemplatesOfAConfinedObjectAreBounded(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.setObject(shopObject, `{alert: A, expr: switch, annotations: {a: "{{ $value }}"}}`, nil)
		n.wait(1)
		n.mu.Lock()
		g := n.leading.tenants[series.DefaultTenant].list()[0]
		n.mu.Unlock()
		g.mu.Lock()
		defer g.mu.Unlock()
		if !g.rules[0].alerting.annotations[0].bounded || !g.held.stored {
			t.Error("its template and its alerts count as those of the operator's files")
		}
	})
}
