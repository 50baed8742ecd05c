package catchup

import "strings"

// The Source of a gap is stored, and is a part of the gap's ID. This file alone takes such a source apart.

// The sources of losses.
const (
	// The source of a lost queue is the name of its region and one of these.
	sourceQueue, sourceShard = ", queue", ", shard"
	// sourceStore is the source of this region's own lost queues.
	sourceStore = "this region"
	// sourceDeletion may have the ID of a deletion behind it.
	sourceDeletion = "a deletion"
	sourceEqual    = "equal samples"
)

// lossSource is the Source of a lost gap.
type lossSource struct {
	queueOf  string // the peer whose queue is lost, or nothing
	ownQueue bool   // The region that lists the gap has lost its queue.
	deletion bool
}

func parseLossSource(source string) lossSource {
	s := lossSource{ownQueue: source == sourceStore, deletion: strings.HasPrefix(source, sourceDeletion)}
	for _, suffix := range []string{sourceQueue, sourceShard} {
		if peer, found := strings.CutSuffix(source, suffix); found {
			s.queueOf = peer
		}
	}
	return s
}

// These end the source of a doubt from before the regions have agreed on the tenant.
const (
	sourceUnagreed = "/unagreed"
	sourceDeclined = "/declined" + sourceUnagreed
)

// doubtSource is the Source of a doubt: PEER/OTHER/AGE, and maybe one of those ends.
type doubtSource struct {
	flow
	other              string // The rounds read only the series of this region. It may be empty.
	unagreed, declined bool
}

func (d *doubt) source() doubtSource {
	peer, rest, _ := strings.Cut(d.Gap.Source, "/")
	other, _, _ := strings.Cut(rest, "/")
	return doubtSource{flow{peer, d.Gap.Tenant}, other, strings.HasSuffix(rest, sourceUnagreed), strings.HasSuffix(rest, sourceDeclined)}
}
