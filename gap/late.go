package gap

import "slices"

// lateWritesMax bounds a list of LateWrites.
const lateWritesMax = 64

// LateWrite says that samples from the time Oldest on were written by the time At. Both are Unix milliseconds.
type LateWrite struct {
	At     int64 `json:"at"`
	Oldest int64 `json:"oldest"`
}

// LateWrites tell how far back imports and lagging senders have reached. Both times ascend.
type LateWrites []LateWrite

// With returns the list with a further write. In a full list, the two writes with the closest samples become one.
func (l LateWrites) With(w LateWrite) LateWrites {
	if len(l) > 0 {
		w.At = max(w.At, l[len(l)-1].At)
	}
	l = append(slices.DeleteFunc(slices.Clone(l), func(old LateWrite) bool { return old.Oldest >= w.Oldest }), w)
	if len(l) <= lateWritesMax {
		return l
	}
	at := 0
	for i := range len(l) - 1 {
		if l[i+1].Oldest-l[i].Oldest < l[at+1].Oldest-l[at].Oldest {
			at = i
		}
	}
	l[at].At = l[at+1].At
	return slices.Delete(l, at+1, at+2)
}

// OldestSince returns the oldest sample time that may have been written after a time. Without one it returns Open.
func (l LateWrites) OldestSince(at int64) int64 {
	if i := slices.IndexFunc(l, func(w LateWrite) bool { return w.At > at }); i >= 0 {
		return max(l[i].Oldest, Earliest)
	}
	return Open
}
