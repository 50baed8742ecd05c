package rules

import (
	"strings"
	"testing"
)

func TestKeysOfVmalertAreNotStored(t *testing.T) {
	inRegion(t, nil, func(t *testing.T, n *node) {
		n.start()
		d, err := n.Parse("n", []byte("{name: g, concurrency: 2, rules: [{record: r, expr: up}]}"))
		must(t, err)
		again, err := n.Parse("n", []byte(d.text))
		if err != nil || len(again.group.Rules) != 1 || strings.Contains(d.text, "concurrency") {
			t.Errorf("%q: %v", d.text, err)
		}
	})
}
