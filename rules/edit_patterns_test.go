package rules

import (
	"errors"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/regexlimit"
)

func TestOnlySentGroupsShareTheLimitOnPatterns(t *testing.T) {
	inRegion(t, nil, func(t *testing.T, n *node) {
		n.start()
		text := []byte("{name: g, rules: [" + strings.Repeat("{record: r, expr: 'up{a=~`\\pL{150}`}'},", 2) + "]}")
		if _, err := n.Parse("n", text); !errors.Is(err, regexlimit.ErrTooLarge) {
			t.Errorf("a sent group: %v", err)
		}
		// This parser loads what an earlier release has stored.
		_, err := n.Ruler.settings.Load().Parser.Group("n", text)
		must(t, err)
	})
}
