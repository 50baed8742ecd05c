package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/series"
)

// Bounds of one question to the server.
const (
	questionTimeMax = 30 * time.Second
	listBytesMax    = 16 << 20
)

// usualLabels are shared by chance, or are on their way with the first scrape: that the
// server lacks them says nothing.
var usualLabels = []string{"job", "instance", "le", "quantile"}

// StoredLabels returns the label names that the server has, or nil if it does not tell.
// Warnings reports a server that cannot be asked.
func (t *Target) StoredLabels(ctx context.Context) []string {
	var names []string
	if t.ask(ctx, "labels", nil, &names) != nil {
		return nil
	}
	return names
}

// NoteStored asks the server, before an import, which metrics it has. Unchecked tells of a failure.
func (r *Relabelled) NoteStored(ctx context.Context, to *Target) {
	var names []string
	// A list without a start leaves out archived days.
	if to.ask(ctx, "label/__name__/values?start=0001-01-01T00:00:00Z", nil, &names) != nil {
		return
	}
	r.stored = map[string]bool{}
	for _, name := range names {
		r.stored[name] = true
	}
}

// Unchecked says, after an import, what the report cannot know of samples that were stored before it. It is empty if none can matter.
func (r *Relabelled) Unchecked() string {
	const rest = ". The report does not count stored samples that a greater imported value has replaced"
	switch {
	case r.stored == nil:
		return "the server did not say which metrics it had, so it was not checked whether live series continue the imported ones" + rest
	case r.shares != "":
		return "the server already had metrics of this import, such as " + r.shares + rest
	}
	return ""
}

// Warnings says, after an import into to, where its labels look wrong. storedBefore is
// what StoredLabels returned before the import.
func (r *Relabelled) Warnings(ctx context.Context, to *Target, storedBefore []string) (all []string) {
	for _, d := range r.drops {
		if !d.met && r.rows > 0 {
			all = append(all, fmt.Sprintf("no series has the label %s, which --drop-label names", d.text))
		}
	}
	if outdated := r.recorders.warning(time.Now()); outdated != "" {
		all = append(all, outdated)
	}
	if r.joined != "" {
		all = append(all, "--drop-label has made one series of several, and their samples are mixed; the first is "+r.joined)
	}
	if r.NoExternalLabels || r.stored == nil { // Unchecked tells of a server that cannot be asked.
		return all
	}
	// A lead of 8 in 10 means that at least 9 in 10 rows have the value.
	shared := slices.DeleteFunc(slices.Clone(r.shared), func(l sharedLabel) bool { return l.lead*10 < r.rows*8 })
	// A single series shares each of its labels, so a new name says nothing.
	several := slices.ContainsFunc(r.examples, func(ls series.Labels) bool { return !slices.Equal(ls, r.examples[0]) })
	for _, l := range shared {
		usual := slices.Contains(usualLabels, l.name)
		isNew := several && !usual && len(storedBefore) > 0 && !slices.Contains(storedBefore, l.name)
		splits, err := r.splits(ctx, to, l, shared, isNew)
		switch pair := labels.MustNewMatcher(labels.MatchEqual, l.name, l.value); {
		case err != nil && !usual:
			return append(all, fmt.Sprintf("the imported series share the label %s; whether the stored ones have it is unknown: %v", pair, err))
		case splits:
			all = append(all, fmt.Sprintf("the imported series share the label %s and stored series lack it, so they are different series. "+
				"If live samples will lack it too, delete the imported series and import again with --drop-label=%s", pair, terminal.ShellWord(l.name)))
		}
	}
	return all
}

// splits reports whether a shared label has reached the server, and either is new
// there or is missing from a series that is otherwise like an imported one.
func (r *Relabelled) splits(ctx context.Context, to *Target, l sharedLabel, shared []sharedLabel, isNew bool) (bool, error) {
	var with, without []string
	for _, example := range r.examples {
		var own []*labels.Matcher
		for name, value, rest, ok := example.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
			external := !slices.Contains(usualLabels, string(name)) && slices.ContainsFunc(shared, func(s sharedLabel) bool { return s.name == string(name) })
			if !external && string(name) != l.name {
				own = append(own, labels.MustNewMatcher(labels.MatchEqual, string(name), string(value)))
			}
		}
		with = append(with, selectorText(append(own, labels.MustNewMatcher(labels.MatchEqual, l.name, l.value))))
		without = append(without, selectorText(append(own, labels.MustNewMatcher(labels.MatchEqual, l.name, ""))))
	}
	arrived, err := to.has(ctx, with) // write_relabel_configs may have dropped it
	if !arrived || isNew {
		return arrived, err
	}
	return to.has(ctx, without)
}

// has reports whether any of the selectors finds a series.
func (t *Target) has(ctx context.Context, selectors []string) (bool, error) {
	var found []json.RawMessage
	err := t.ask(ctx, "series", url.Values{"match[]": selectors, "limit": {"1"}}, &found)
	return len(found) > 0, err
}

// namesFilter matches the server's refusal of such a parameter as extra_label.
var namesFilter = regexp.MustCompile(`unknown parameter \W*extra_(label|filters)`)

// ask puts a question to a route below /api/v1, and decodes the answer's data.
func (t *Target) ask(ctx context.Context, route string, form url.Values, data any) error {
	ctx, cancel := context.WithTimeout(ctx, questionTimeMax)
	defer cancel()
	method := http.MethodPost
	if form == nil {
		method = http.MethodGet
	}
	q, err := http.NewRequestWithContext(ctx, method, t.route(route), strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	q.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	reply, err := t.HTTP.Do(q)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		err := fmt.Errorf("/api/v1/%s: %w", route, statusError(reply))
		// A proxy that holds its callers to some labels adds a filter to each request. Routes without series refuse that.
		filtered := reply.StatusCode == http.StatusBadRequest && namesFilter.MatchString(err.Error())
		if filtered || reply.StatusCode == http.StatusForbidden {
			return closedError{err}
		}
		return refusalError{err, reply.StatusCode}
	}
	return json.NewDecoder(io.LimitReader(reply.Body, listBytesMax)).Decode(&struct{ Data any }{data})
}
