package transfer

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/trailer"
)

// Headers in which a Varve says what an export or a remote read lacks.
const (
	headerGone    = "X-Varve-Samples-Gone"
	headerDamaged = "X-Varve-Damaged"
	headerSkipped = "X-Varve-Histograms-Skipped"
)

// headerAccept tells a Varve that the client of a remote read looks at those headers.
const headerAccept = "X-Varve-Accept-Partial"

// damageOf returns what an answer, whose body was read, says of damaged data.
func damageOf(reply *http.Response) string {
	return cmp.Or(reply.Trailer.Get(headerDamaged), reply.Header.Get(headerDamaged))
}

// gapsOf returns the gaps of an answer whose body was read.
func gapsOf(reply *http.Response) []gap.Gap {
	return gap.Parse(cmp.Or(reply.Trailer.Get(gap.Header), reply.Header.Get(gap.Header)))
}

// trailersDropped reports whether a proxy may have dropped the trailers of an answer whose body was read.
// The server repeats them in the body, unless the proxy has also dropped the header that asks for that.
func trailersDropped(reply *http.Response) bool {
	// An export always has this trailer. A complete remote read has none, so only the header Server tells of
	// a proxy there: Varve does not send it, and Caddy passes trailers on.
	_, certain := reply.Trailer[headerSkipped]
	proxy := reply.Header.Get("Server")
	suspect := proxy != "" && proxy != "Caddy"
	return trailer.Absent(reply) && (certain || suspect)
}

// dayLosses collects what the answers about one day lack.
type dayLosses struct {
	gone, damage, pending string
	unconfirmed           bool
}

// read takes note of an answer whose body was read.
func (d *dayLosses) read(reply *http.Response) {
	d.gone, d.damage = cmp.Or(d.gone, reply.Header.Get(headerGone)), cmp.Or(d.damage, damageOf(reply))
	d.unconfirmed = d.unconfirmed || trailersDropped(reply)
	for _, g := range gapsOf(reply) {
		if g.Copied() {
			d.pending = string(g.Cause)
		}
	}
}

func (d *dayLosses) report(to Sink) {
	if d.gone != "" {
		to.Lost(Loss{Reason: "samples_gone", N: 1, When: d.gone, Example: "days of which the source has only downsampled windows"})
	}
	if d.pending != "" {
		to.Lost(Loss{Reason: "gap", N: 1, Example: "days that the source has yet to get by its " + d.pending + ": see varve gaps there"})
	}
	if d.unconfirmed {
		to.Lost(Loss{Reason: "unconfirmed", N: 1, Example: trailer.ErrDropped.Error()})
	}
	if d.damage != "" {
		to.Lost(Loss{Reason: "damaged", N: 1, Example: "days of which the source has damaged data: " + d.damage})
	}
}

// aboutExpression matches the warnings of PromQL itself. They point to a place in the query.
var aboutExpression = regexp.MustCompile(`(?s)^PromQL warning: .* \(\d+:\d+\)$`)

// aboutData matches the warnings of resolutions, of damage, and of a node without a majority.
var aboutData = regexp.MustCompile(`^PromQL warning: |^incomplete answer|this answer may lack`)

// Incomplete reports whether a warning of a query says that data is lacking: the answer leaves it
// out, or is approximate because samples are gone.
func Incomplete(warning string) bool {
	return aboutData.MatchString(warning) && !aboutExpression.MatchString(warning)
}

// joinTimes appends a list of ranges such as "a..b, c..d" to another, and unites two ranges
// that touch. A long list ends with one range that stands for all the rest.
func joinTimes(list, more string) string {
	const bytesMax = 1 << 10
	if list == "" || strings.Contains(list, more) {
		return cmp.Or(list, more)
	}
	at := strings.LastIndex(list, "..")
	first, rest, _ := strings.Cut(more, "..")
	if at >= 0 && (list[at+2:] == first || len(list) > bytesMax) {
		return list[:at+2] + rest
	}
	return list + ", " + more
}
