package remotewrite

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
	"unsafe"

	"github.com/varve-db/varve/series"
)

// Group is the series of a request that one replica of one HA pair has sent. The group without a
// replica has everything else.
type Group struct {
	Pair    string // its labels, in PromQL's notation
	Replica string

	Samples, Histograms, Exemplars int
	Oldest, Newest                 int64 // of samples and histograms; Oldest > Newest if there are none
}

// Divider sorts the series of requests into groups, without making a batch of them. A series has a
// replica if it has the replica label and at least one of the pair's labels.
type Divider struct {
	names   []string // the replica label, then the pair's
	lengths [256]bool

	version int
	body    []byte
	symbols Decoder
	roles   []uint8 // by symbol: 1 + its index in names, or 0
	fields  []field
	groups  []Group
	byKey   map[string]int
	named   groupNames
	key     []byte

	values, before [][]byte // by names: of the series at hand, and of the last one that was looked up
	group          int      // of before; -1: none yet
	twice          bool     // the series at hand repeats one of names
	contents       Group    // of the series at hand

	marks  []mark // of the last field that was read in full
	marked bool   // a series with the same marks is of the same group
	hashes labelHashes
}

// field is body[start:end]. That of a series has its contents from from on, and the replica label in
// body[cut:rest]. In version 2, cut is 0 unless the first field alone has label references.
type field struct{ start, from, cut, rest, end, group uint32 }

// NewDivider returns a Divider for up to 254 pair labels, which are sorted and differ from the
// replica label.
func NewDivider(replicaLabel string, pairLabels []string) *Divider {
	d := &Divider{names: append([]string{replicaLabel}, pairLabels...), byKey: map[string]int{}}
	d.values = make([][]byte, len(d.names))
	d.before = make([][]byte, len(d.names))
	for _, name := range d.names {
		d.lengths[uint8(len(name))] = true
	}
	return d
}

// MemoryBytes returns how much memory d keeps for reuse.
func (d *Divider) MemoryBytes() int {
	const groupBytes = 256
	return fieldCharge*cap(d.fields) + groupBytes*cap(d.groups) + cap(d.roles) + cap(d.key) + d.symbols.MemoryBytes() + d.named.bytes +
		d.hashes.memoryBytes()
}

// fieldCharge is what a Divider takes for a field of the request.
const fieldCharge = int(unsafe.Sizeof(field{}))

// Allowance is charged for the tables of a Divide. The caller may set its Ask.
func (d *Divider) Allowance() *series.Allowance { return &d.symbols.Allowance }

// Forget lets go of the last request.
func (d *Divider) Forget() {
	d.body = nil
	d.symbols.symbols.Body = nil
	clear(d.values)
	clear(d.before)
	clear(d.byKey)
	clear(d.marks[:cap(d.marks)])
	d.marked = false
}

// Divide returns the groups of a request of version 1 or 2. They and body are in use until the next
// call. It returns none for some of the bodies that the Decoder fails on, and for no others. It fails
// if there are more than groupsMax, or with the error of its Allowance.
func (d *Divider) Divide(version int, body []byte, groupsMax int) ([]Group, error) {
	d.Forget()
	d.version = version
	d.body = body
	d.fields = d.fields[:0]
	d.groups = d.groups[:0]
	d.hashes.reset()
	d.group = -1
	d.Allowance().Begin(math.MaxInt, ErrTooLarge)
	if uint64(len(body)) > math.MaxUint32 || version == 2 && !d.readRoles() {
		return nil, d.Allowance().Err()
	}
	seriesTag := of(1, wireBytes)
	if version == 2 {
		seriesTag = of(5, wireBytes)
	}
	for i := 0; i < len(body); {
		t, at := readTag(body, i)
		if at < 0 {
			return nil, nil
		}
		if err := d.Allowance().Charge(fieldCharge); err != nil {
			return nil, err
		}
		if t == seriesTag {
			if end := d.repeats(i, at); end > 0 {
				i = end
				continue
			}
		}
		f := field{start: uint32(i)}
		d.marks = d.marks[:0]
		d.marked = false
		clear(d.values)
		d.twice = false
		d.contents = Group{Oldest: math.MaxInt64, Newest: math.MinInt64}
		if t == seriesTag {
			i = d.readSeries(&f, at)
		} else {
			i = skip(body, at, t)
		}
		switch {
		case i < 0:
			return nil, d.Allowance().Err()
		case t == seriesTag, version == 1 && t.field() == 3, version == 1 && t.field() == 1:
			f.end = uint32(i)
			d.add(f)
			d.marked = !d.twice && (version == 1 || f.cut > 0 || len(d.marks) == 0 && d.groups[d.group].Replica == "")
		}
		if len(d.groups) > groupsMax {
			return nil, ErrTooManyGroups
		}
	}
	return d.groups, nil
}

// readRoles finds the symbols that are among names.
func (d *Divider) readRoles() bool {
	if _, err := d.symbols.readSymbols(d.body); err != nil {
		return false
	}
	d.roles = d.roles[:0]
	for _, p := range d.symbols.symbols.Places {
		d.roles = append(d.roles, d.role(textAt(d.body, p)))
	}
	return true
}

func (d *Divider) role(name []byte) uint8 {
	if d.lengths[uint8(len(name))] {
		for i, wanted := range d.names {
			if string(name) == wanted {
				return uint8(i + 1)
			}
		}
	}
	return 0
}

// readSeries reads the series whose length stands at body[at:], and returns its end or -1.
func (d *Divider) readSeries(f *field, at int) int {
	i, end := span(d.body, at)
	if end < 0 {
		return -1
	}
	f.from = uint32(i)
	b := d.body[:end]
	if d.version == 2 {
		i = d.usualRefs(f, b, i)
	}
	irregular := false
	for i >= 0 && i < end {
		irregular = irregular || d.version == 2 && firstField(b, i) == 1
		i = d.readField(f, b, i)
	}
	if i < 0 || irregular && !d.anyRefs(f, b) {
		return -1
	}
	return end
}

func firstField(b []byte, i int) int32 {
	t, _ := readTag(b, i)
	return t.field()
}

// readField reads the field of a series at b[i:], and returns its end or -1.
func (d *Divider) readField(f *field, b []byte, i int) int {
	t, at := readTag(b, i)
	if at < 0 {
		return -1
	}
	if t.wire() != wireBytes || t.field() <= 0 {
		return skip(b, at, t)
	}
	from, end := span(b, at)
	switch v1 := d.version == 1; {
	case end < 0:
	case v1 && t == tagLabelV1:
		name, value, _ := pairOf(b[:end], from)
		d.takeAt(f, d.role(name), value, i, end)
	case t == tagSampleV1:
		s, _ := sampleOf(b[:end], from, !v1)
		d.contents.Samples++
		d.contents.cover(s.timestamp, s.timestamp)
	case v1 && t == tagHistogramV1, !v1 && t == tagHistogramV2:
		at := histogramTime(b[:end], from)
		d.contents.Histograms++
		d.contents.cover(at, at)
	case v1 && t == tagExemplarV1, !v1 && t == tagExemplarV2:
		d.contents.Exemplars++
	}
	return end
}

// histogramTime returns the timestamp of the Histogram message b[i:].
func histogramTime(b []byte, i int) (timestamp int64) {
	for i >= 0 && i < len(b) {
		t, at := readTag(b, i)
		if at < 0 {
			break
		}
		if t == of(15, wireVarint) {
			v, _ := uvarint(b, at)
			timestamp = int64(v)
		}
		i = skip(b, at, t)
	}
	return timestamp
}

// takeAt is take for the label body[start:end] of the series f.
func (d *Divider) takeAt(f *field, role uint8, value []byte, start, end int) {
	if d.take(role, value); role != 0 && !d.twice {
		d.marks = append(d.marks, mark{d.body[start:end], role == 1})
		f.pass(d.marks[len(d.marks)-1], start)
	}
}

// take notes a label of the series at hand.
func (d *Divider) take(role uint8, value []byte) {
	if role == 0 {
		return
	}
	d.twice = d.twice || d.values[role-1] != nil
	d.values[role-1] = value
	if value == nil {
		d.values[role-1] = []byte{}
	}
}

// usualRefs reads the packed label references at b[i:], and returns their end. It returns i if there
// are none, or if one of them has more than two bytes or no symbol.
func (d *Divider) usualRefs(f *field, b []byte, i int) int {
	if i >= len(b) || b[i] != tagRefsV2 {
		return i
	}
	at, end := span(b, i+1)
	if end < 0 {
		return i
	}
	refs, roles := b[:end], d.roles
	for at < len(refs) {
		name, middle := shortRef(refs, at)
		value, next := shortRef(refs, middle)
		if max(name, value) >= uint(len(roles)) {
			return i
		}
		d.takeAt(f, roles[name], d.symbols.symbols.Text(uint32(value)), at, next)
		at = next
	}
	return end
}

// shortRef reads a varint of one or two bytes. Anything else yields a number that is no symbol's.
func shortRef(b []byte, i int) (ref uint, end int) {
	if i < len(b) && b[i] < 0x80 {
		return uint(b[i]), i + 1
	}
	if i+1 < len(b) && b[i+1] < 0x80 {
		return uint(b[i]&0x7f) | uint(b[i+1])<<7, i + 2
	}
	return math.MaxUint, i
}

// anyRefs reads the labels of a series anew, however its references are encoded.
func (d *Divider) anyRefs(f *field, b []byte) bool {
	clear(d.values)
	d.twice = false
	f.cut = 0
	refs, ok := d.symbols.collectRefs(b, int(f.from), func([]byte) {})
	for ; ok && len(refs) >= 2; refs = refs[2:] {
		if int(max(refs[0], refs[1])) >= len(d.roles) {
			return false
		}
		d.take(d.roles[refs[0]], d.symbols.symbols.Text(refs[1]))
	}
	return ok && len(refs) == 0
}

// collectRefs returns the label references of the series b[i:], and passes on its other fields.
func (d *Decoder) collectRefs(b []byte, i int, other func([]byte)) (refs []uint32, ok bool) {
	d.refs = d.refs[:0]
	for i >= 0 && i < len(b) {
		start := i
		t, at := readTag(b, i)
		if t == tagRefsV2 || t == tagRefV2 {
			i = d.readRefs(b, at, t)
			continue
		}
		i = skip(b, at, t)
		other(b[start:i]) // readSeries has walked it
	}
	return d.refs, i >= 0
}

func (g *Group) cover(oldest, newest int64) {
	g.Oldest = min(g.Oldest, oldest)
	g.Newest = max(g.Newest, newest)
}

// add puts a field into the group that values name. The Decoder gets to refuse a label that is repeated.
func (d *Divider) add(f field) {
	paired := false
	for _, value := range d.values[1:] {
		paired = paired || len(value) > 0
	}
	if !paired || d.twice || len(d.values[0]) == 0 {
		clear(d.values)
	}
	for i, value := range d.values {
		if !bytes.Equal(value, d.before[i]) {
			d.group = -1
		}
	}
	if d.group < 0 {
		copy(d.before, d.values)
		d.group = d.find()
	}
	g := &d.groups[d.group]
	g.Samples += d.contents.Samples
	g.Histograms += d.contents.Histograms
	g.Exemplars += d.contents.Exemplars
	g.cover(d.contents.Oldest, d.contents.Newest)
	f.group = uint32(d.group)
	d.fields = append(d.fields, f)
}

// find returns the index of the group that values name, which may be a new one.
func (d *Divider) find() int {
	d.key = d.key[:0]
	for _, value := range d.values {
		d.key = append(binary.AppendUvarint(d.key, uint64(len(value))), value...)
	}
	if i, ok := d.byKey[string(d.key)]; ok {
		return i
	}
	name := d.name()
	d.byKey[name.key] = len(d.groups)
	d.groups = append(d.groups, Group{Pair: name.pair, Replica: name.replica, Oldest: math.MaxInt64, Newest: math.MinInt64})
	return len(d.groups) - 1
}

// pairName returns the pair that values name, in PromQL's notation.
func (d *Divider) pairName() (pair string) {
	for i, value := range d.values {
		if i > 0 && len(value) > 0 {
			pair += ", " + d.names[i] + "=" + strconv.Quote(string(value))
		}
	}
	if pair != "" {
		pair = "{" + pair[len(", "):] + "}"
	}
	return pair
}

// SharedBytes returns about how many bytes Extract repeats for each group: the symbols of version 2.
func (d *Divider) SharedBytes() int {
	n := len(d.body)
	for _, f := range d.fields {
		n -= int(f.end - f.start)
	}
	return n
}
