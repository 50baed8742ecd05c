package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/query"
)

// Deleter deletes samples of one tenant.
type Deleter interface {
	// Delete deletes the samples in [mint, maxt], milliseconds, of the series that
	// satisfy all matchers of one of the selectors. It returns when no read finds
	// them any more, and says how much that was.
	Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (Deleted, error)
	// Effort estimates the work of Delete.
	Effort(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (Effort, error)
	// Deletions returns what encoding/json writes as the list of deletions.
	Deletions() (any, error)
}

// Deleted counts what a deletion removed.
type Deleted struct {
	Series    uint64 // that lost something, each once
	Samples   uint64
	Exemplars uint64
	Windows   uint64 // of days that have lost samples
	Warning   string // says that more went than the range, or that the counts are not exact; mostly empty
	Pending   bool   // Some shards delete their samples later. Warning says which.
}

// tell says it in an answer's headers: the answer itself is empty, as Prometheus's is.
func (d Deleted) tell(header *fasthttp.ResponseHeader) {
	header.Set("Varve-Deleted-Series", strconv.FormatUint(d.Series, 10))
	header.Set("Varve-Deleted-Samples", strconv.FormatUint(d.Samples, 10))
	header.Set("Varve-Deleted-Exemplars", strconv.FormatUint(d.Exemplars, 10))
	header.Set("Varve-Deleted-Windows", strconv.FormatUint(d.Windows, 10))
	if d.Warning != "" {
		header.Set("Varve-Warning", d.Warning)
	}
}

// deleteSeries answers when the samples are gone. A client that leaves does not
// stop the deletion.
func (a *API) deleteSeries(ctx context.Context, c *call) error {
	l, err := a.parseDeletion(c, deleteRule)
	if err != nil {
		return err
	}
	archived := a.archiveDeletion(c, l)
	if err := refuseArchived(ctx, archived, "nothing is deleted"); err != nil {
		return err
	}
	gone, err := a.deleteStored(ctx, c, l)
	if err == nil { // A day may have left for the archive meanwhile.
		err = refuseArchived(ctx, archived, "the samples are deleted only from the disks")
	}
	if err != nil {
		return err
	}
	gone.tell(&c.http.Response.Header)
	c.warnOfFilters()
	a.warnOfDeletion(c)
	if gone.Pending {
		return accepted(c, gone.Warning)
	}
	return noContent(c)
}

// deleteStored deletes from the disks.
func (a *API) deleteStored(ctx context.Context, c *call, l lookup) (Deleted, error) {
	deleter := a.deleter(c)
	if deleter == nil {
		return Deleted{}, nil
	}
	return deleter.Delete(context.WithoutCancel(ctx), l.selectors, milliseconds(l.start), milliseconds(l.end))
}

// warnOfDeletion names the stores that keep the samples.
func (a *API) warnOfDeletion(c *call) {
	if a.deps.Undeleted == nil {
		return
	}
	if warning := a.deps.Undeleted(c.http); warning != "" {
		strict.Warn(&c.http.Response.Header, warning)
	}
}

// deleter returns nil if there is nothing to delete.
func (a *API) deleter(c *call) Deleter {
	switch {
	case a.deps.Deleter != nil:
		return a.deps.Deleter(c.http)
	case c.from.Unknown:
		return nil
	}
	return c.from.Deleter
}

// accepted says why a deletion is not complete yet.
func accepted(c *call, reason string) error {
	body, err := json.Marshal(map[string]any{"status": "success", "warnings": []string{reason}})
	if err != nil {
		return err
	}
	c.end()
	c.http.SetStatusCode(fasthttp.StatusAccepted)
	c.http.SetContentType("application/json")
	c.http.SetBody(body)
	return nil
}

// Unavailable marks a Deleter's error after which the request may be repeated.
func Unavailable(err error) error { return &failure{kindUnavailable, err} }

// parseDeletion reads the selectors and the range of a deletion. The selectors include the call's filter.
func (a *API) parseDeletion(c *call, rule strict.Rule) (lookup, error) {
	p := c.params
	if err := p.wellFormed(); err != nil {
		return lookup{}, err
	}
	if err := checkDeletion(c, rule); err != nil {
		return lookup{}, badData(fmt.Errorf("nothing is deleted: %w", err))
	}
	if len(p.all("match[]")) == 0 {
		return lookup{}, badData(errors.New("no match[] parameter provided"))
	}
	l, err := a.lookup(p, func(err error) error { return invalidParam("match[]", err) })
	if err != nil {
		return lookup{}, err
	}
	if l.end.Before(l.start) {
		return lookup{}, badData(errors.New("end timestamp must not be before start time"))
	}
	l.selectors, err = query.Narrow(c.narrowing.filter, l.selectors)
	return l, err
}

// checkDeletion refuses what would widen a deletion unnoticed, such as a misspelt bound or a script's unset variable.
func checkDeletion(c *call, rule strict.Rule) error {
	p := c.params
	if err := rule.CheckForm(p.values); err != nil {
		return err
	}
	if hasUnreadBody(&c.http.Request.Header) {
		return errors.New("the body is no form, so its parameters would be ignored: send them in the URL, or as " + formType)
	}
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		narrows := name == "start" || name == "end" || strict.IsFilter(name)
		if narrows && slices.Contains(p.all(name), "") {
			return fmt.Errorf("%s is empty: give it a value, or leave it out", name)
		}
	}
	for _, name := range []string{"start", "end"} {
		for _, text := range p.all(name) {
			// As Unix time, such a date lies in 1970.
			if day, err := time.Parse("20060102", text); err == nil && day.Year() >= 1990 && day.Year() < 2300 {
				return fmt.Errorf("%s=%s looks like a date, and would count as seconds: write %s", name, text, day.Format(time.RFC3339))
			}
		}
	}
	for _, pair := range p.all("extra_label") {
		if name, value, _ := strings.Cut(pair, "="); value == "" {
			return fmt.Errorf("extra_label has no value for %.64q: select series that lack a label with match[]", name)
		}
	}
	if void := c.narrowing.void; void != "" {
		return fmt.Errorf("%s is empty or {}: leave it out to delete all that match[] selects", void)
	}
	return nil
}

// hasUnreadBody reports whether a request has a body that readParams passes over. Libraries send {} or null for none.
func hasUnreadBody(h *fasthttp.RequestHeader) bool {
	const chunked = -1
	kind, _, _ := mime.ParseMediaType(string(h.ContentType())) // An unreadable type is no form either.
	isForm := kind == formType || kind == "multipart/form-data"
	return !isForm && (h.ContentLength() == chunked || h.ContentLength() > len("null"))
}

// cleanTombstones has nothing to wait for: what a deletion was answered for is
// gone from the disk, or goes with the last query that still reads it.
func (a *API) cleanTombstones(_ context.Context, c *call) error { return noContent(c) }

func noContent(c *call) error {
	c.end()
	c.http.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// deletions lists the tenant's deletions.
func (a *API) deletions(_ context.Context, c *call) (answer, error) {
	list := any([]struct{}{})
	if deleter := a.deleter(c); deleter != nil {
		var err error
		if list, err = deleter.Deletions(); err != nil {
			return answer{}, err
		}
	}
	encoded, err := json.Marshal(list)
	if err != nil {
		return answer{}, fmt.Errorf("encode deletions: %w", err)
	}
	return answer{data: text(func(dst []byte) []byte {
		return append(append(append(dst, `{"deletions":`...), encoded...), '}')
	})}, nil
}
