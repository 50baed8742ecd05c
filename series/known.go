package series

// Recognizer tells the series that is expected next, because it followed the last
// one in an earlier request, by what names it in this one.
type Recognizer interface {
	// Match returns the number of that series if raw begins with its labels, spelled
	// as remote write 1.0 spells them, and how long that is; otherwise 0. More labels
	// may follow.
	Match(raw []byte) (number uint32, length int)
	// MatchSymbols returns its number if refs, the symbols of the name and the value
	// of each label, stand for its labels; otherwise 0.
	MatchSymbols(refs []uint32, symbols *Symbols) (number uint32)
}

// Known tells which series of a request are stored already: their labels are then
// neither copied nor looked up again. It belongs to one batch and to one goroutine.
type Known interface {
	Recognizer
	// Find returns the number of the series with the labels ls, 0 if there is none.
	Find(ls Labels) (number uint32)
	// Rest ends a run of calls of the other methods, between which others may wait.
	Rest()
	// AppendLabels appends the labels of a series that was recognized or found.
	AppendLabels(dst []byte, number uint32) Labels
	// Close lets the database forget series again. It may be called twice.
	Close()
}

// Finder is a Known that looks up many series at once, for senders that keep no order.
type Finder interface {
	// FindAll sets numbers[i] to the number of the series with the labels sets[i]. The sets may
	// be malformed. It leaves a series to Find, and says 0, until a request has brought its
	// labels through BeginRow. Until the next call, Find must be asked only for these series.
	FindAll(sets []Labels, numbers []uint32)
	// Pass says that the request names a series of FindAll next. With learn, a later request
	// is expected to name it after the same series.
	Pass(number uint32, learn bool)
}

// Symbols are the strings of a request, to which its series refer by number.
type Symbols struct {
	Body   []byte // of the request
	Places []Place
	// Pairs is for whoever recognizes series by them: what is known of the labels
	// that had a symbol as their value.
	Pairs []SymbolPair
	// PairBytesMax is the length of the longest label that was ever among Pairs.
	PairBytesMax int
}

// Place is where in a request's body a string is.
type Place struct{ At, Length uint32 }

// SymbolPair is a label of a known series.
type SymbolPair struct {
	Name uint32 // symbol
	Pair uint32 // number of the label where series are known, 0: none
}

// Text returns the bytes of a symbol.
func (s *Symbols) Text(symbol uint32) []byte {
	p := s.Places[symbol]
	return s.Body[p.At : p.At+p.Length]
}

// Recognize lets b refer by number to series that k knows. It is called after
// Reset, which closes k.
func (b *Batch) Recognize(k Known) { b.known = k }

// Known returns what b's numbers of series are from; nil: it has none.
func (b *Batch) Known() Known { return b.known }

// KnownSeries returns the number of row i's series, or 0 where the row has labels
// instead.
func (b *Batch) KnownSeries(i int) uint32 {
	if s := b.Rows[i].labels; s.Start == byNumber {
		return uint32(s.End)
	}
	return 0
}

// AddKnownRow adds a row for a series of b.Known.
func (b *Batch) AddKnownRow(number uint32) { b.addRow(Span{byNumber, int(number)}) }

// AddKnownSample adds a row for a series of b.Known with one float sample.
func (b *Batch) AddKnownSample(number uint32, timestamp int64, value float64) {
	at, h, x := len(b.Timestamps), len(b.Histograms), len(b.Exemplars)
	b.Rows = append(b.Rows, Row{labels: Span{byNumber, int(number)}, Samples: Span{at, at + 1}, Histograms: Span{h, h}, Exemplars: Span{x, x}})
	b.Timestamps = append(b.Timestamps, timestamp)
	b.Values = append(b.Values, value)
	if len(b.Starts) > 0 {
		b.Starts = append(b.Starts, 0)
	}
}

// Spell gives labels to all rows that are known by number, after which b needs
// no Known any more.
func (b *Batch) Spell() {
	if b.known == nil {
		return
	}
	b.BeginLabels() // a set that was refused last would be in the way
	for i := range b.Rows {
		b.Labels(i)
	}
	b.known.Close()
	b.known = nil
}

// EachLabels visits the labels of some rows, which are valid until visit returns. Others may
// wait meanwhile, so visit must call neither b nor the database. Labels would take the
// database's lock anew for each known row, and wait each time for a step of a sweep.
func (b *Batch) EachLabels(rows []int, visit func(row int, ls Labels)) {
	if b.known != nil {
		defer b.known.Rest()
	}
	for _, i := range rows {
		if number := b.KnownSeries(i); number != 0 {
			b.sorting.scratch = b.known.AppendLabels(b.sorting.scratch[:0], number)
			visit(i, b.sorting.scratch)
		} else {
			visit(i, b.Labels(i))
		}
	}
}

// byNumber is the start of the labels of a row that is known by number, which is
// their end.
const byNumber = -1

// number replaces the labels just encoded by the number of their series, if it is
// known.
func (b *Batch) number() {
	row := &b.Rows[len(b.Rows)-1]
	if n := b.known.Find(Labels(b.arena[row.labels.Start:row.labels.End])); n != 0 {
		b.open = row.labels.Start
		b.BeginLabels()
		row.labels = Span{byNumber, int(n)}
	}
}

// spell gives row its labels and returns them.
func (b *Batch) spell(row *Row) Labels {
	defer b.known.Rest()
	if len(b.arena) > b.open { // a set is being built at the arena's end
		return b.known.AppendLabels(nil, uint32(row.labels.End))
	}
	b.arena = b.known.AppendLabels(b.arena, uint32(row.labels.End))
	row.labels = Span{b.open, len(b.arena)}
	b.open = len(b.arena)
	return b.arena[row.labels.Start:row.labels.End:row.labels.End]
}
