package compact

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/series"
)

// A walk reads the labels of at most so many series at a time, and holds at most so many bytes.
const (
	pieceSeriesMax = 512
	pieceBytesMax  = 256 << 10
)

// labelList is label sets in one allocation.
type labelList struct {
	bytes []byte
	ends  []int
}

func (l *labelList) reset() { l.bytes, l.ends = l.bytes[:0], l.ends[:0] }

func (l *labelList) len() int { return len(l.ends) }

func (l *labelList) append(ls series.Labels) {
	l.bytes = append(l.bytes, ls...)
	l.ends = append(l.ends, len(l.bytes))
}

func (l *labelList) at(i int) series.Labels {
	start := 0
	if i > 0 {
		start = l.ends[i-1]
	}
	return l.bytes[start:l.ends[i]:l.ends[i]]
}

// labelWalk reads the labels of an input in the order of their ordinals, a piece at a time.
// It holds no iterator between pieces, since that would pin the store's memory.
type labelWalk struct {
	stream
	merge     *Merge
	selected  roaring.IntPeekable
	unread    []uint32 // ordinals that selected has given
	seriesMax int      // of the next piece
	bytesMax  int

	piece    labelList
	ordinals []uint32 // of piece
	taken    int      // of piece
}

// walkLabels returns the selected series of an input, in the order of their ordinals.
func (s *Merge) walkLabels(input int, selected *roaring.Bitmap) *stream {
	w := &labelWalk{merge: s, selected: selected.Iterator(), seriesMax: BlockSeries}
	w.bytesMax = s.Pace.env.Budget.Part(walksShare * (len(s.Inputs) + flushStreamsMax)).AtMost(pieceBytesMax)
	w.stream = stream{member: member{input: uint32(input)}, advance: w.next}
	return &w.stream
}

func (w *labelWalk) next() (bool, error) {
	for w.taken == w.piece.len() {
		for len(w.unread) < w.seriesMax && w.selected.HasNext() {
			w.unread = append(w.unread, w.selected.Next())
		}
		if len(w.unread) == 0 {
			return false, nil
		}
		if err := w.readPiece(); err != nil {
			return false, err
		}
	}
	w.labels = w.piece.at(w.taken)
	w.ordinal = w.ordinals[w.taken]
	w.taken++
	return true, nil
}

// readPiece reads the next labels. Those that do not fit stay unread.
func (w *labelWalk) readPiece() error {
	w.piece.reset()
	w.ordinals = w.ordinals[:0]
	w.taken = 0
	in := &w.merge.Inputs[w.input]
	read := min(len(w.unread), w.seriesMax)
	err := in.Labels(w.unread[:read], func(i int, ls series.Labels) error {
		if len(w.piece.bytes) >= w.bytesMax {
			read = min(read, i)
			return nil
		}
		w.piece.append(ls)
		w.ordinals = append(w.ordinals, w.unread[i])
		return nil
	})
	if err == nil {
		w.merge.SetAside += read - w.piece.len()
	}
	w.unread = slices.Delete(w.unread, 0, read)
	w.seriesMax = min(1+read*w.bytesMax/(1+len(w.piece.bytes)), pieceSeriesMax)
	return w.merge.leaveOut(in, err)
}
