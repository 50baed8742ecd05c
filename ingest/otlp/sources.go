package otlp

// A source is a resource and a scope, and for a counter also a start timestamp. Two things prove that several sources
// write one series:
//
//  1. Two sources give it different values for one millisecond.
//  2. Three samples of other sources lie between the samples of one source, and the values contradict each other.
//     After a restart or a changed attribute, the old source never comes back. Two collectors on one target take turns,
//     but their counter does not fall.
//
// All times are those of the samples, in milliseconds, so retries and lagging queues change nothing.
const (
	// othersMin lets a replaced process export once more, and again when it shuts down.
	othersMin = 3
	// handOverMax is how long a process may run beside its successor in a rolling update.
	handOverMax = 45 * 1000
	// settledAge is the age from which a process is no part of a rolling update. One sample of it is then enough.
	settledAge = 10 * 60 * 1000
	// idleMax is how long a contradiction counts, and how long a silent series keeps its slot.
	idleMax = 10 * 60 * 1000
	// pauseMax is how far from the newest sample of a source any sample may lie, and still be compared with it.
	pauseMax = 2 * 60 * 60 * 1000
	// endedMin is how long a source is silent at least before it counts as ended.
	endedMin = 30 * 1000
)

// origin is where a sample comes from.
type origin struct {
	resource, scope uint64
	start           int64 // of a counter
}

// sourced is a sample with its origin.
type sourced struct {
	origin
	at    int64
	value float64
}

// evidence says which values of two sources contradict each other.
type evidence byte

const (
	onlyEqualTimes evidence = iota
	anyDifference
	aFall
)

// sources follows the sources of one series. The zero value works.
type sources struct {
	// home is the newest sample of the source whose samples are expected to come back.
	home     sourced
	first    int64 // the time of its first sample
	interval int64 // before its newest sample; 0 if it has one sample

	// other is the last sample of another source.
	other sourced
	// handOverEnd is when the first other source stops being a possible successor.
	handOverEnd int64
	// others counts samples of other sources, up to othersMin. The last of those has the time othersEnd.
	others    int
	othersEnd int64

	contradictions int
	contradictedAt int64
}

// add takes a sample. If that proves several sources, it returns a sample of another source.
func (s *sources) add(p sourced, e evidence) (peer sourced, proven bool) {
	for _, known := range [...]*sourced{&s.home, &s.other} {
		differs := known.origin != p.origin && known.value != p.value
		if known.at == p.at && differs && *known != (sourced{}) {
			peer, proven = *known, true
		}
	}
	switch {
	case s.homeHasEnded(p):
		*s = sources{home: p, first: p.at}
	case p.origin == s.home.origin:
		s.addHome(p, e)
	default:
		s.addOther(p, e)
	}
	if !s.overlaps() && !proven {
		return peer, false
	}
	s.contradictions = 0
	switch {
	case proven:
		return peer, true
	case p.origin == s.home.origin:
		return s.other, true
	}
	return s.home, true
}

func (s *sources) homeHasEnded(p sourced) bool {
	silence := p.at - s.home.at
	if s.home == (sourced{}) || max(silence, -silence) > pauseMax {
		return true
	}
	awaited := int64(idleMax)
	if s.interval > 0 {
		awaited = max(endedMin, 2*s.interval)
	}
	return p.origin != s.home.origin && s.others == othersMin && silence > awaited
}

func (s *sources) addHome(p sourced, e evidence) {
	if p.at <= s.home.at {
		return
	}
	if e == aFall && p.value < s.home.value { // The counter was reset, so it may fall for every collector that reads it.
		*s = sources{home: p, first: p.at}
		return
	}
	s.interval = p.at - s.home.at
	if s.other.at >= s.home.at {
		s.compare(p, s.other, e)
	}
	s.home = p
}

func (s *sources) addOther(p sourced, e evidence) {
	isRetry := p.origin == s.other.origin && p.at <= s.other.at
	if p.at < s.first || isRetry {
		return
	}
	if joins := s.other == (sourced{}) && s.interval > 0; joins {
		s.handOverEnd = p.at + handOverMax
	}
	s.other = p
	s.compare(p, s.home, e)
	if s.others < othersMin {
		s.others++
		s.othersEnd = max(s.othersEnd, p.at)
	}
}

// compare counts a contradiction between the samples of two sources.
func (s *sources) compare(p, q sourced, e evidence) {
	if p.at < q.at {
		p, q = q, p
	}
	if e == anyDifference && p.value != q.value || e == aFall && p.value < q.value {
		if p.at-s.contradictedAt > idleMax {
			s.contradictions = 0
		}
		s.contradictions++
		s.contradictedAt = p.at
	}
}

// overlaps reports whether the second proof holds. The counted samples of other sources serve only once.
func (s *sources) overlaps() bool {
	if s.others == 0 || s.home.at <= s.othersEnd {
		return false
	}
	younger := max(s.home.start, s.other.start)
	settled := s.home.start != 0 && s.other.start != 0 && s.home.at-younger > settledAge
	if !settled && (s.others < othersMin || s.home.at < s.handOverEnd) {
		return false
	}
	s.others, s.othersEnd = 0, 0
	// A collector may miss the reset of a small counter that its peer sees. That gives one contradiction.
	return s.contradictions > 1 || settled && s.contradictions > 0
}
