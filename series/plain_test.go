package series

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestLongValuesArePlain(t *testing.T) {
	var ls []byte
	for _, length := range []int{5, 191, 127, 128, 3} {
		ls = appendPair(ls, "xx", strings.Repeat("x", length))
	}
	rules := LabelRules{ValueBytesMax: 191}.WithDefaults()
	if !isPlain(ls, rules) {
		t.Error("a set within the rules is checked label by label")
	}
	for at := range ls {
		changed := bytes.Clone(ls)
		changed[at] = 0xff
		if ls[at] == 'x' && isPlain(changed, rules) {
			t.Errorf("byte %d is not checked", at)
		}
	}
	if rules.ValueBytesMax--; isPlain(ls, rules) {
		t.Error("a value above the limit passes")
	}
}

// restCounter knows series whose labels are their number.
type restCounter struct {
	Known
	rests int
}

func (k *restCounter) Rest() { k.rests++ }

func (k *restCounter) AppendLabels(dst []byte, number uint32) Labels {
	return append(dst, byte(number))
}

func TestEachLabelsRestsOnce(t *testing.T) {
	var b Batch
	var k restCounter
	b.Recognize(&k)
	b.AddKnownRow(1)
	b.AddEncodedRow(Labels{2})
	b.AddKnownRow(3)
	b.AddKnownRow(4)
	var got []byte
	b.EachLabels([]int{0, 1, 3}, func(_ int, ls Labels) { got = append(got, ls...) })
	if !slices.Equal(got, []byte{1, 2, 4}) || k.rests != 1 {
		t.Errorf("labels %v with %d rests", got, k.rests)
	}
}
