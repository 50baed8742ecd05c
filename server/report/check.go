package report

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/health"
)

// Unanswered is the kind of a finding about a route or a hook that has failed, or has taken too long.
const Unanswered = "unanswered"

// ErrNoRoute is what a Get wraps after a 404.
var ErrNoRoute = errors.New("the server has no such route")

// Get decodes the response to a GET of a path. It returns when ctx ends.
type Get func(ctx context.Context, path string, response any) error

// source is the server that checks read.
type source struct {
	mayName []string // the tenants that the caller may name; nil: all
	get     Get
	address string // as the client knows it
	tenant  string // empty for the default one
}

// check judges a part, or one side of it.
type check struct {
	part string
	run  func(*line, context.Context)
}

var (
	tenantChecks  = []check{{"server", (*line).server}, {"alerts", (*line).alerts}, {"targets", (*line).targets}, {"ha", (*line).pairs}}
	clusterChecks = []check{
		{"writes", (*line).writes}, {"backup", (*line).backup}, {"cluster", (*line).cluster},
		{"regions", (*line).regions}, {"forward", (*line).forward}, {"takeover", (*line).takeover},
	}
	nodeChecks = []check{{"server", (*line).reload}, {"targets", (*line).omitted}, {"disk", (*line).disk}, {"disk", (*line).damage}}
)

// run runs all checks at once, so that one which waits for a leader delays no other.
func (s source) run(ctx context.Context, checks []check) []health.Finding {
	found, _ := call.Replies(call.Each(ctx, checks, func(ctx context.Context, c check) ([]health.Finding, error) {
		l := line{source: s, part: c.part}
		c.run(&l, ctx)
		return l.found, nil
	}))
	return slices.Concat(found...)
}

// line collects the findings of a check.
type line struct {
	source
	part  string
	found []health.Finding
}

// say adds a finding. The result is valid until the next call.
func (l *line) say(severity health.Severity, kind, format string, args ...any) *health.Finding {
	f := health.Finding{Part: l.part, Kind: kind, Severity: severity, Tenant: l.tenant, Link: cmp.Or(links[kind], links[l.part])}
	f.Text = strings.TrimSuffix(strings.TrimSpace(fmt.Sprintf(format, args...)), ".") + "."
	if severity != health.OK {
		f.Advice = advice[kind]
	}
	l.found = append(l.found, f)
	return &l.found[len(l.found)-1]
}

// fine adds a finding that needs no advice.
func (l *line) fine(format string, args ...any) *health.Finding {
	return l.say(health.OK, "summary", format, args...)
}

// off says that the server has no such thing.
func (l *line) off(figure, text string) { l.say(health.Off, "summary", "%s", text).Figure = figure }

func (l *line) fail(what string, err error) {
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("no response within the timeout")
	}
	l.say(health.Unknown, Unanswered, "Cannot read %s: %v", what, err).Figure = notKnown
}

const notKnown = "Not known"

// read decodes the data of a route below /api/v1, and reports whether that succeeded.
// A warning of the server, such as that a shard is missing, makes the part unknown.
func (l *line) read(ctx context.Context, what, path string, data any) bool {
	var response struct {
		Data     json.RawMessage
		Warnings []string
	}
	err := l.get(ctx, "/api/v1/"+path, &response)
	if err == nil {
		err = json.Unmarshal(response.Data, data)
	}
	if err != nil {
		l.fail(what, err)
	}
	for _, warning := range response.Warnings {
		l.say(health.Unknown, "incomplete", "The server warns: %s", warning).Figure = notKnown
	}
	return err == nil
}

func details(texts ...string) (all []health.Detail) {
	for _, text := range texts {
		all = append(all, health.Detail{Text: text})
	}
	return all
}

// search returns a link to a page of the web UI, which ends in ? or &.
func search(page, text string) string { return "#/" + page + "search=" + url.QueryEscape(text) }
