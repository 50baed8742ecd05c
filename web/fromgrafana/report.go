package fromgrafana

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Report says what became of a dashboard. Panels is the sum of Kept, Changed and LeftOut.
type Report struct {
	Name    string `json:"name"`
	Action  string `json:"action"`
	DryRun  bool   `json:"dry_run"`
	Panels  int    `json:"panels"`
	Kept    int    `json:"kept"`
	Changed int    `json:"changed"`
	LeftOut int    `json:"left_out"`
	Notes   []Note `json:"notes"`

	RenamedFrom string `json:"renamed_from,omitempty"` // the dashboard's name before it got a new title
}

// Note is about one panel, one variable, or the whole dashboard.
type Note struct {
	Kind    string `json:"kind"`
	Subject string `json:"subject"`
	Title   string `json:"title"`
	Section string `json:"section,omitempty"`
	Reason  string `json:"reason"`
}

// The kinds of notes.
const (
	LeftOut = "left_out"
	Changed = "changed" // The numbers may differ, or some are missing.
	Redrawn = "redrawn" // The same numbers have another form. The panel counts as kept.
)

func (r *Report) noteVariable(kind, name, reason string) {
	r.Notes = append(r.Notes, Note{Kind: kind, Subject: "variable", Title: oneLine(name), Reason: reason})
}

func (r *Report) noteDashboard(kind, reason string) {
	r.Notes = append(r.Notes, Note{Kind: kind, Subject: "dashboard", Title: r.Name, Reason: reason})
}

// countPanel gives a panel at most one note, of its gravest kind.
func (r *Report) countPanel(p *panelDraft) {
	note := Note{Subject: "panel", Title: cmp.Or(p.ownTitle, p.out.Title), Section: cmp.Or(p.section.ownTitle, p.section.title)}
	if note.Title == "" {
		note.Title = oneLine("Untitled panel " + p.in.text("id"))
	}
	r.Panels++
	switch {
	case len(p.omissions) > 0:
		r.LeftOut++
		note.Kind = LeftOut
		note.Reason = p.omissions.String()
	case len(p.changes) > 0:
		r.Changed++
		note.Kind = Changed
		note.Reason = slices.Concat(p.changes, p.redrawings).String()
	default:
		r.Kept++
		note.Kind = Redrawn
		note.Reason = p.redrawings.String()
	}
	if note.Reason != "" {
		r.Notes = append(r.Notes, note)
	}
}

// reasons are distinct sentences about one panel.
type reasons []string

func (r *reasons) addf(format string, args ...any) {
	const reasonsMax = 8
	text := fmt.Sprintf(format, args...)
	switch {
	case slices.Contains(*r, text):
	case len(*r) < reasonsMax:
		*r = append(*r, text)
	case len(*r) == reasonsMax:
		*r = append(*r, "There are further differences.")
	}
}

// String joins the sentences.
func (r reasons) String() string { return strings.Join(r, " ") }
