package join

import (
	"errors"
	"testing"
)

func TestAStoreThatDiffersIsNeverCopied(t *testing.T) {
	for _, differs := range []bool{false, true} {
		n := &Node{parts: &Parts{Damaged: func() error { return errors.New("damaged") }, Differs: func() bool { return differs }}}
		given, err := n.withhold(copyRequest{Damaged: true})
		if given == differs || (err != nil) != differs {
			t.Errorf("differs %v: given %v, error %v", differs, given, err)
		}
	}
}
