package exec

import (
	"runtime"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
)

// A label set is one string: names and values by turns, in the order of names, each behind its
// length. Groupings and joins cut labels out of it as they stand; a labels.Builder takes a set
// apart and puts it together again, which costs an instant query more than its samples do.
//
// This does not compile with a build tag that gives label sets another form.
var _ = map[bool]struct{}{false: {}, labels.ImplementationName == "stringlabels": {}}

// longString is the first byte of a length that follows in three more.
const longString = 255

// encoded returns the string that a label set is.
func encoded(ls labels.Labels) string { return *(*string)(unsafe.Pointer(&ls)) }

// decoded returns the label set that a string is.
func decoded(text string) labels.Labels { return *(*labels.Labels)(unsafe.Pointer(&text)) }

// stringAt returns the bounds of the name or value whose length stands at a position.
func stringAt(text string, at int) (from, to int) {
	if n := text[at]; n != longString {
		return at + 1, at + 1 + int(n)
	}
	return at + 4, at + 4 + int(text[at+1]) + int(text[at+2])<<8 + int(text[at+3])<<16
}

// warmSets is how many label sets warmLabels loads at a time.
const warmSets = 16

// warmLabels loads the label sets from series i on into the processor's cache, if i is the first of a batch.
// A walk through one set waits for the memory at each label. Here these waits overlap.
func warmLabels(series []Series, i int) {
	const cacheLine = 64
	if i%warmSets != 0 {
		return
	}
	var sum byte
	for _, s := range series[i:min(i+warmSets, len(series))] {
		text := encoded(s.Labels)
		for at := 0; at < len(text); at += cacheLine {
			sum += text[at]
		}
	}
	runtime.KeepAlive(sum)
}

// namesWalkedMax is up to how many names are compared one by one. A query may list tens of thousands.
const namesWalkedMax = 32

// appendPicked appends the labels of ls that have one of the sorted names, or all others if keep is false.
func appendPicked(dst []byte, ls labels.Labels, names []string, keep bool) []byte {
	text, at := encoded(ls), 0
	for at < len(text) && len(names) > 0 {
		from, to := stringAt(text, at)
		name := text[from:to]
		named := false
		if len(names) > namesWalkedMax {
			before, _ := slices.BinarySearch(names, name)
			names = names[before:]
		}
		// The first bytes mostly decide.
		for len(names) > 0 && !named && (names[0] == "" || name[0] >= names[0][0]) {
			named = name == names[0]
			if !named && name < names[0] {
				break
			}
			names = names[1:]
		}
		_, end := stringAt(text, to)
		if named == keep {
			dst = append(dst, text[at:end]...)
		}
		at = end
	}
	if keep {
		return dst
	}
	return append(dst, text[at:]...)
}

// labelMaker makes label sets, many in one allocation. Its zero value is ready.
type labelMaker struct {
	block   []byte
	scratch []byte
	owed    int64 // bytes of blocks that pay has not charged
}

// labelsUnpaidMax is how many bytes of labels an operator may copy without a charge.
const labelsUnpaidMax = 64 << 10

// pay charges a query for the sets that were made.
func (m *labelMaker) pay(q *Query) error {
	owed := m.owed
	if owed <= labelsUnpaidMax {
		return nil
	}
	m.owed = 0
	return q.Memory.Borrow(owed)
}

// payFor is pay after a set was made elsewhere.
func (m *labelMaker) payFor(q *Query, made labels.Labels) error {
	m.owed += int64(made.ByteSize())
	return m.pay(q)
}

// borrowCopies charges a copy of the labels of some series, and returns what it has charged.
func (q *Query) borrowCopies(lists ...[]Series) (bytes int64, err error) {
	for _, list := range lists {
		for i := range list {
			bytes += int64(list[i].Labels.ByteSize())
		}
	}
	if bytes <= labelsUnpaidMax {
		return 0, nil
	}
	return bytes, q.Memory.Borrow(bytes)
}

// keep returns a copy of text that never changes.
func (m *labelMaker) keep(text []byte) string {
	const blockMin, blockMax = 128, 16 << 10
	if len(text) == 0 {
		return ""
	}
	if cap(m.block)-len(m.block) < len(text) {
		m.block = make([]byte, 0, max(len(text), blockMin, min(4*cap(m.block), blockMax)))
		m.owed += int64(cap(m.block))
	}
	at := len(m.block)
	m.block = append(m.block, text...)
	return unsafe.String(&m.block[at], len(text))
}

// picked returns the set of what appendPicked appends.
func (m *labelMaker) picked(ls labels.Labels, names []string, keep bool) labels.Labels {
	m.scratch = appendPicked(m.scratch[:0], ls, names, keep)
	return decoded(m.keep(m.scratch))
}

// with returns ls with a label set to a value, or without it if that is empty.
func (m *labelMaker) with(ls labels.Labels, name, value string) labels.Labels {
	text := encoded(ls)
	at, end := 0, 0 // the label stands, or belongs, in text[at:end]
	for at < len(text) {
		from, to := stringAt(text, at)
		own := text[from:to]
		if name != "" && own[0] >= name[0] && own > name {
			break
		}
		from, end = stringAt(text, to)
		if own == name {
			if text[from:end] == value {
				return ls
			}
			break
		}
		at = end
	}
	out := append(m.scratch[:0], text[:at]...)
	switch {
	case value == "":
	case len(name) < longString && len(value) < longString:
		out = append(append(out, byte(len(name))), name...)
		out = append(append(out, byte(len(value))), value...)
	default:
		out = append(out, encoded(labels.FromStrings(name, value))...)
	}
	m.scratch = append(out, text[end:]...)
	return decoded(m.keep(m.scratch))
}
