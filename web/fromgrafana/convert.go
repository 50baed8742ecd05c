package fromgrafana

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/regexlimit"
	"github.com/varve-db/varve/web/views"
)

// itemsMax bounds the panels and the variables of a file, and so the report.
const itemsMax = 1000

// Options are those of a conversion.
type Options struct {
	Name  string                            // replaces the title
	Parse func(string) (parser.Expr, error) // reads a query as the server will
}

// Result is a converted dashboard.
type Result struct {
	View   views.View
	Origin views.Origin
	Report Report
}

// conversion is the state of one call of Convert.
type conversion struct {
	parse  func(string) (parser.Expr, error)
	view   views.View
	report Report

	sources  dataSources
	declared map[string]object // the variables of the file, by name
	filtered bool              // An ad hoc filter applies to all queries.
	// matchWork adds up the cost of matching the patterns of overrides.
	matchWork int
	// queryBytes adds up the parsed queries. More than fit into a view are not worth parsing.
	queryBytes int
}

// Convert reads the file of a dashboard:
//
//  1. It converts the variables, since a query parses only once they are filled in.
//  2. It converts each panel by itself.
//  3. It settles repeated panels, which depends on the variables that the other panels use.
//  4. It adds panels to the view while they fit, and counts each in the report.
func Convert(file []byte, o Options) (Result, error) {
	board, err := read(file)
	if err != nil {
		return Result{}, err
	}
	drafts := listPanels(board)
	variables := listVariables(board)
	if max(len(drafts), len(variables)) > itemsMax {
		return Result{}, fmt.Errorf("the file has %d panels and %d variables, and may have %d of each",
			len(drafts), len(variables), itemsMax)
	}
	if err := resolveShared(board, drafts); err != nil {
		return Result{}, err
	}
	adoptHeadings(drafts)
	var budget regexlimit.Budget // The panels hold the compiled patterns of all their queries.
	c := conversion{parse: budget.Parser(o.Parse), sources: newDataSources(board, variables)}
	c.view.Name = cmp.Or(o.Name, viewName(board))
	c.report = Report{Name: c.view.Name, Notes: []Note{}}
	c.convertTimes(board)
	c.convertVariables(variables)
	for _, p := range drafts {
		c.convertPanel(p)
	}
	if err := budget.Err(); err != nil {
		return Result{}, fmt.Errorf("in all queries of the dashboard together, %w", err)
	}
	c.settleRepeats(drafts)
	c.addPanels(drafts)
	if len(drafts) == 0 {
		return Result{}, errors.New("the dashboard has no panels")
	}
	if len(c.view.Panels) == 0 {
		return Result{}, fmt.Errorf("no panel of the dashboard can be shown. The first panel: %s", drafts[0].omissions)
	}
	c.noteRest(board)
	origin := views.Origin{UID: oneLine(board.text("uid")), Named: o.Name != ""}
	return Result{View: c.view, Origin: origin, Report: c.report}, nil
}

// viewName makes a name of the title that a path can carry.
func viewName(board object) string {
	name := strings.NewReplacer("/", "-", `\`, "-").Replace(oneLine(cmp.Or(board.text("title"), board.text("uid"))))
	if strings.Trim(name, ".") == "" {
		return "Imported dashboard"
	}
	return name
}

func (c *conversion) addPanels(drafts []*panelDraft) {
	const reserveBytes = 4 << 10 // for what the store adds
	bytesLeft := views.BytesMax - reserveBytes - encodedBytes(c.view)
	var current *section
	var added []*panelDraft
	for _, p := range drafts {
		p.out.Note = p.changes.String()
		if p.section != current {
			p.out.Section = p.section.title
			p.out.Collapsed = p.section.collapsed
		}
		size := encodedBytes(p.out) + len(",")
		switch {
		case len(p.omissions) > 0:
		case len(c.view.Panels) == views.PanelsMax || size > bytesLeft:
			p.omissions.addf("A dashboard may have %d panels and %d KiB.", views.PanelsMax, views.BytesMax>>10)
		default:
			c.view.Panels = append(c.view.Panels, p.out)
			added = append(added, p)
			bytesLeft -= size
			current = p.section
		}
		c.report.countPanel(p)
	}
	keepLines(added, c.view.Panels)
}

// encodedBytes returns the size of a value in JSON. A value that JSON cannot hold fits no limit.
func encodedBytes(value any) int {
	text, err := json.Marshal(value)
	if err != nil {
		return BytesMax
	}
	return len(text)
}

// noteRest reports what belongs to no single panel.
func (c *conversion) noteRest(board object) {
	if len(c.sources.used) > 1 {
		names := strings.Join(slices.Sorted(maps.Keys(c.sources.used)), ", ")
		c.report.noteDashboard(Changed, fmt.Sprintf("Its panels name several data sources (%s). All of them read this server.", oneLine(names)))
	}
	var names []string
	for _, annotation := range board.children("annotations", "list") {
		if annotation.flag("enable") && !annotation.flag("builtIn") {
			names = append(names, annotation.text("name"))
		}
	}
	if len(names) > 0 {
		c.report.noteDashboard(Redrawn, fmt.Sprintf("The graphs do not mark its annotations (%s).", oneLine(strings.Join(names, ", "))))
	}
}
