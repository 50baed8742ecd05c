package compact

import "time"

// When partitions are sealed by themselves.
const (
	SealEvery    = 2 * time.Hour    // what an open partition has gathered, by the clock or in data time
	sealFlushes  = 12               // or so many flushes
	sealShare    = 8                // before SealEvery by the clock only above one in so many of what is sealed,
	sealedFew    = 4                // or at the end of an import while fewer sealed generations are there
	SealAhead    = 30 * time.Minute // so much more data time than passed by the clock is the rest of an import
	SealGrace    = 15 * time.Minute // after a partition's end, for late samples
	SealQuiet    = 30 * time.Second // after a flush that may be part of an import
	lateShare    = 16               // late samples are folded in above one in so many
	lateAge      = 24 * time.Hour   // or, on a day without a main generation (see Kept), after this time
	lateOpen     = 4                // so many generations of late flushes are sealed
	earlyFlushes = 3                // an early seal takes so many flushes,
	earlyEvery   = 25 * time.Minute // comes at most so often,
	earlyMax     = 3                // and so many times between two regular ones
	SealRetry    = time.Hour        // after a seal that failed
)

// Need is what a partition needs.
type Need int

const (
	NeedNothing  Need = iota // it stays as it is
	NeedUnsealed             // what is not sealed, into one more sealed generation, fast
	NeedAll                  // everything into one
	NeedEarly                // as NeedUnsealed, before its time, because queries read the flushes
	NeedLate                 // everything but what is Kept into one
)

// State is what decides about a partition.
type State struct {
	Ended     bool          // so long ago that no more samples are expected
	Expired   bool          // its samples have, and wait for windows that are to outlast them
	Restarted bool          // an earlier process left flushes that are not sealed
	Wanted    bool          // retention has to know its size after the last seal
	Awaited   bool          // see view.Day.AwaitMerge
	Since     time.Duration // the last seal
	Quiet     time.Duration // since the last flush, as far as that is known
	Gathered  time.Duration // data time in what is not sealed, see head.Epoch.Spread

	Open, Sealed               int // generations
	Flushes                    int // that are not sealed
	OpenSamples, SealedSamples uint64
	Early                      int    // of Sealed, from early seals
	Kept                       int    // of Sealed, see Kept
	OpenSeries, RowsRead       uint64 // of what is not sealed; rows that queries have read
}

// Need decides. Each sample is sealed fast once (twice after an early seal), and then when everything
// is merged, which waits until nothing more seems to come. Before SealEvery by the
// clock a seal needs enough samples, so that the sealed generations of an import
// grow with it and remain few; the rest of one is read slowly if it is left as it is.
func (s *State) Need() Need {
	rest := s.Gathered-s.Since >= SealAhead && s.Quiet >= SealQuiet
	imported := s.Gathered >= SealEvery || rest
	enough := s.OpenSamples*sealShare >= s.SealedSamples || rest && s.Sealed < sealedFew
	unmerged := s.Open > 0 || s.Sealed > 1
	importing := s.Ended && s.Quiet < SealQuiet
	flushesDue := s.Open > 0 && (s.Restarted || s.Since >= SealEvery || s.Flushes >= sealFlushes || s.Open >= lateOpen)
	switch {
	case s.Wanted && unmerged && !importing:
		return NeedAll
	case s.Ended && s.Kept > 0 && !s.Expired && !s.Awaited:
		if flushesDue || s.Sealed > s.Kept+1 {
			return NeedLate
		}
	case s.Ended && s.Quiet >= SealQuiet:
		late := s.Open > 0 && (s.Expired || s.OpenSamples*lateShare >= s.SealedSamples || s.Flushes >= sealFlushes || s.Since >= lateAge)
		if s.Sealed > 1 || s.Open > 0 && s.Sealed == 0 || late || s.Awaited && flushesDue {
			return NeedAll
		}
	case s.Open > 0 && (s.Since >= SealEvery || s.Restarted && !s.Ended || enough && (s.Flushes >= sealFlushes || !s.Ended && imported)):
		return NeedUnsealed
	case !s.Ended && s.Flushes >= earlyFlushes && s.Early < earlyMax && s.Since >= time.Duration(s.Early+1)*earlyEvery && s.RowsRead > s.OpenSeries:
		return NeedEarly
	}
	return NeedNothing
}
