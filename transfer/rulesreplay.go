package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
)

// Replayed is what the alerting rules of some files would have done.
type Replayed struct {
	Rules    []status.ReplayedRule `json:"rules"`
	Warnings []string              `json:"warnings,omitempty"`
}

// ReplayRules has a server try alerting rules over the times of a filter. Without names it tries all.
// After an error the result has the groups that were done.
func ReplayRules(ctx context.Context, patterns, names []string, server *Target, f Filter) (out Replayed, err error) {
	files, err := readRuleFiles(patterns)
	if err != nil {
		return out, err
	}
	form := url.Values{"alert": names}
	setTime(form, "start", f.Start.UnixMilli())
	setTime(form, "end", f.End.UnixMilli())
	for _, file := range files {
		out.Warnings = append(out.Warnings, file.Warnings...)
		for _, g := range file.Groups {
			text, err := definition.Encode(g.Written)
			if err != nil {
				return out, fmt.Errorf("%s: encode group %s: %w", file.Path, g.Name, err)
			}
			form.Add("group", string(text))
		}
	}
	if !form.Has("group") {
		return out, errors.New("the files have no alerting rules")
	}
	for {
		next, err := out.askMore(ctx, server, form)
		if err != nil || next == 0 {
			return out, err
		}
		form.Set("first_group", strconv.Itoa(next))
	}
}

// askMore adds the rules of one response, and returns the next group.
func (r *Replayed) askMore(ctx context.Context, server *Target, form url.Values) (int, error) {
	reply, err := connect.PostForm(ctx, server.HTTP, server.URL+"/api/v1/rules/replay", nil, form)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	switch {
	case reply.StatusCode == http.StatusNotFound:
		return 0, errors.New("the server has no /api/v1/rules/replay: check --url, or upgrade the server")
	case !strings.HasPrefix(reply.Header.Get("Content-Type"), "application/json"):
		return 0, statusError(reply)
	}
	var answer struct {
		Data             status.Replay
		Error, ErrorType string
		Warnings, Infos  []string
	}
	switch err := json.NewDecoder(reply.Body).Decode(&answer); {
	case err != nil:
		return 0, fmt.Errorf("read the response: %w", err)
	case answer.ErrorType == "timeout" || answer.ErrorType == "execution":
		return 0, fmt.Errorf("%s: a group has the limits of one query, so try a later --start, or one --alert", answer.Error)
	case reply.StatusCode != http.StatusOK:
		return 0, fmt.Errorf("the server returned %s: %s", reply.Status, answer.Error)
	}
	r.Rules = append(r.Rules, answer.Data.Rules...)
	r.Warnings = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Warnings, answer.Warnings, answer.Infos))))
	return answer.Data.NextGroup, nil
}

// Err tells of the rules that could not be replayed.
func (r Replayed) Err() error {
	var errs []error
	for _, rule := range r.Rules {
		if rule.Error != "" {
			errs = append(errs, fmt.Errorf("alert %s: %s", rule.Name, rule.Error))
		}
	}
	return errors.Join(errs...)
}

// WriteText writes the result for a reader.
func (r Replayed) WriteText(w io.Writer) error {
	var text strings.Builder
	for _, rule := range r.Rules {
		writeReplayedRule(&text, rule)
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(&text, "warning: %s\n", warning)
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func writeReplayedRule(w io.Writer, rule status.ReplayedRule) {
	var firing, onlyReplayed, onlyStored time.Duration
	times := 0
	for _, a := range rule.Alerts {
		times += len(a.Firing)
		firing += lengthOfSpans(a.Firing...)
		onlyReplayed += lengthOfSpans(a.OnlyReplayed...)
		onlyStored += lengthOfSpans(a.OnlyStored...)
	}
	summary := "never fires"
	if times > 0 {
		summary = fmt.Sprintf("fires %s, for %s in all", readable.Plural(times, "time"), model.Duration(firing))
	}
	stored := firing > onlyReplayed || onlyStored > 0
	switch {
	case rule.Error != "":
		summary = "not replayed"
	case onlyReplayed+onlyStored == 0:
		summary += "; ALERTS agrees"
	case !stored:
		summary += "; ALERTS has none of it"
	default:
		summary += fmt.Sprintf("; %s only in the replay, %s only in ALERTS", model.Duration(onlyReplayed), model.Duration(onlyStored))
	}
	fmt.Fprintf(w, "%s (group %s): %s\n", rule.Name, rule.Group, summary)
	for _, a := range rule.Alerts {
		fmt.Fprintf(w, "  %s\n", labels.NewBuilder(a.Labels).Del(labels.AlertName).Labels())
		writeSpans(w, "fires", a.Firing)
		if stored {
			writeSpans(w, "only in replay", a.OnlyReplayed)
			writeSpans(w, "only in ALERTS", a.OnlyStored)
		}
	}
	if rule.FailedRounds > 0 {
		fmt.Fprintf(w, "  warning: the rule fails in %s, first at %s\n", readable.Plural(rule.FailedRounds, "round"), rule.FirstFailure)
	}
	for _, warning := range rule.Warnings {
		fmt.Fprintf(w, "  warning: %s\n", warning)
	}
}

func writeSpans(w io.Writer, kind string, spans []status.Span) {
	for _, s := range spans {
		length := model.Duration(lengthOfSpans(s)).String()
		if s.Ongoing {
			length += ", to the end"
		}
		fmt.Fprintf(w, "    %-14s  %s  for %s\n", kind, s.Start.Format(time.RFC3339), length)
	}
}

func lengthOfSpans(spans ...status.Span) (sum time.Duration) {
	for _, s := range spans {
		sum += s.End.Sub(s.Start)
	}
	return sum
}
