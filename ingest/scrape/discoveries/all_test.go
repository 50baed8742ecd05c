//go:build sd_all

package discoveries

import (
	"slices"
	"testing"
)

func TestTheTagLinksEveryKind(t *testing.T) {
	if !slices.Equal(Linked(), All()) {
		t.Errorf("linked %q, listed %q", Linked(), All())
	}
}
