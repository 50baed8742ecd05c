package transfer

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// ArchiveStep is what one request of DeleteArchived has done.
type ArchiveStep struct {
	LocalSamples, Days, Samples, Windows int
	// Pending means that some shards delete their local samples later.
	Pending  bool
	Warnings []string
	// Resume is the start of the next archived day, or nil after the last step.
	Resume *int64
}

func (f Filter) deletionForm() url.Values {
	form := url.Values{}
	for _, selector := range f.Selectors {
		form.Add("match[]", selectorText(selector))
	}
	mint, maxt := f.bounds()
	setTime(form, "start", mint)
	setTime(form, "end", maxt)
	return form
}

// PreviewArchived returns a text that shows what DeleteArchived would delete.
func PreviewArchived(ctx context.Context, f Filter, server *Target) (string, error) {
	var answer previewAnswer
	if _, err := server.administer(ctx, "deletions/preview", f.deletionForm(), &answer); err != nil {
		return "", fmt.Errorf("preview the deletion: %w", err)
	}
	d, notes := answer.Data, answer.Warnings
	// This warning is for those who call delete_series, and has no code.
	notes = slices.DeleteFunc(notes, func(text string) bool { return strings.Contains(text, "use varve archive delete") })
	atLeast := ""
	switch {
	case d.ArchivedBefore == nil:
	case d.Archive.Days == 0:
		atLeast = "at least "
		notes = append(notes, "this server's release does not count the archived days before "+timeText(*d.ArchivedBefore))
	case d.Archive.Uncounted != "":
		atLeast = "at least "
	default:
		notes = append(notes, "the command also deletes expired samples that the archive still has, and the counts lack those")
	}
	var s strings.Builder
	fmt.Fprintf(&s, "  series      %s%d\n", atLeast, d.Series)
	for _, ls := range d.FirstSeries {
		fmt.Fprintf(&s, "              %s\n", ls)
	}
	if more := d.Series - len(d.FirstSeries); more > 0 {
		fmt.Fprintf(&s, "              and %d more\n", more)
	}
	if d.Series > 0 {
		fmt.Fprintf(&s, "  samples     %s%d\n  times       %s to %s\n", atLeast, d.Samples, timeText(d.MinTime), timeText(d.MaxTime))
	}
	if d.Archive.Days > 0 {
		notes = append(notes, d.Archive.uploadNote())
	}
	for _, note := range notes {
		fmt.Fprintf(&s, "  note        %s\n", note)
	}
	return s.String(), nil
}

// DeleteArchived deletes what f selects, first from the server's disks and then from its archive. It can be repeated.
func DeleteArchived(ctx context.Context, f Filter, server *Target, done func(ArchiveStep)) error {
	return server.deleteInSteps(ctx, f.deletionForm(), done)
}

func (t *Target) deleteInSteps(ctx context.Context, form url.Values, done func(ArchiveStep)) error {
	for {
		var answer struct{ Data *ArchiveStep }
		header, err := t.administer(ctx, "archive/delete", form, &answer)
		if err != nil {
			return err
		}
		step := answer.Data
		if step == nil {
			return fmt.Errorf("the response of %s does not confirm the deletion", t.URL)
		}
		step.Warnings = append(step.Warnings, header.Values("Varve-Warning")...)
		if done(*step); step.Resume == nil {
			return nil
		}
		form.Set("resume", strconv.FormatInt(*step.Resume, 10))
	}
}
