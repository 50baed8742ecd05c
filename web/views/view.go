package views

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// Limits of views. Those of panels and queries are the Query page's.
const (
	BytesMax     = 512 << 10 // of one view in JSON
	PerTenantMax = 2000

	PanelsMax    = 300
	QueriesMax   = 40
	VariablesMax = 40
	NameRunesMax = 100
)

// View is a set of panels over one time range. The web UI reads the times and the queries, and
// reports mistakes in them.
type View struct {
	Name    string `json:"name,omitempty"`
	From    string `json:"from,omitempty"`
	To      string `json:"to,omitempty"`
	Step    string `json:"step,omitempty"`
	Refresh string `json:"refresh,omitempty"`

	Deployments string `json:"deployments,omitempty"` // a query whose changes the graphs mark

	Variables []Variable `json:"variables,omitempty"`
	Panels    []Panel    `json:"panels"`

	// The store sets these. Version is the time of the change in milliseconds, or one above the version
	// before. So a view that is deleted and made again does not repeat a version.
	Version uint64    `json:"version"`
	Changed time.Time `json:"changed"`
	Author  string    `json:"author,omitempty"`
	// Imported is set by an import, and removed by any other edit.
	Imported *Origin `json:"imported,omitempty"`
	// UID is that of Imported, after an edit has removed it. Imported links still find the view by it.
	UID string `json:"uid,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // only in the response to an edit
}

// Panel is one graph or table.
type Panel struct {
	// ID is optional, and only the web UI reads it. It may repeat, since a program may copy a panel that it has read.
	ID string `json:"id,omitempty"`

	Title     string   `json:"title,omitempty"`
	Queries   []string `json:"queries"`
	Show      string   `json:"show,omitempty"`
	Drawing   string   `json:"drawing,omitempty"`
	Unit      string   `json:"unit,omitempty"`
	Exemplars bool     `json:"exemplars,omitempty"`
	Week      bool     `json:"week,omitempty"` // also draws the week before

	// Layout refines a table. It is no value of Show, since older nodes take an unknown value for damage.
	Layout string  `json:"layout,omitempty"`
	Styles []Style `json:"styles,omitempty"` // by the place of the query
	Link   string  `json:"link,omitempty"`   // the view that a row opens
	Sort   *Sort   `json:"sort,omitempty"`   // the order in which a table opens

	Section     string `json:"section,omitempty"`   // the title of a section that begins with this panel
	Collapsed   bool   `json:"collapsed,omitempty"` // of that section
	Description string `json:"description,omitempty"`
	Note        string `json:"note,omitempty"`    // how an imported panel differs from its original
	NoData      string `json:"no_data,omitempty"` // what a graph or a table says if it has no series
	Width       int    `json:"width,omitempty"`   // in 24ths of a line

	// Both minimums are a duration or a variable. Only MinStep counts as the scrape interval in $__rate_interval.
	MinStep        string `json:"min_step,omitempty"`
	MinInterval    string `json:"min_interval,omitempty"`
	IntervalFactor int    `json:"interval_factor,omitempty"` // multiplies the step

	// The axis of a graph ends at Min and Max, and covers at least SoftMin and SoftMax.
	Min     *float64 `json:"min,omitempty"`
	Max     *float64 `json:"max,omitempty"`
	SoftMin *float64 `json:"soft_min,omitempty"`
	SoftMax *float64 `json:"soft_max,omitempty"`

	Legend  []string     `json:"legend,omitempty"` // the reducers that the legend shows
	Series  []SeriesRule `json:"series,omitempty"`
	Columns []Column     `json:"columns,omitempty"` // none means all labels and queries
}

// Style says how a panel shows one query. A layout marks the values above and below its limits.
type Style struct {
	Name  string   `json:"name,omitempty"`
	Unit  string   `json:"unit,omitempty"`
	Above *float64 `json:"above,omitempty"`
	Below *float64 `json:"below,omitempty"`

	Reduce   string    `json:"reduce,omitempty"` // one of reducers; a layout shows it instead of the last value
	Text     string    `json:"text,omitempty"`   // labels that a number shows instead of its value, as in {{version}}
	Mappings []Mapping `json:"mappings,omitempty"`

	// Join counts in the first style of a table. It is the label that joins rows, or * for the labels that all rows have.
	Join string `json:"join,omitempty"`

	Decimals *int     `json:"decimals,omitempty"`
	Steps    []Step   `json:"steps,omitempty"` // The last step that a value reaches gives its level.
	Bar      bool     `json:"bar,omitempty"`   // draws the value between Min and Max
	Min      *float64 `json:"min,omitempty"`
	Max      *float64 `json:"max,omitempty"`
	Colour   string   `json:"colour,omitempty"`
	Mirror   bool     `json:"mirror,omitempty"`   // draws the series below the axis
	MinStep  string   `json:"min_step,omitempty"` // replaces the panel's in the variables of this query
}

// reducers make one number of the points in the time range.
var reducers = []string{"mean", "sum", "min", "max", "first", "last", "range", "diff", "delta", "count"}

// Mapping shows a text for the values within inclusive bounds, for a missing value, or for the Value of a label.
type Mapping struct {
	From    *float64 `json:"from,omitempty"`
	To      *float64 `json:"to,omitempty"`
	Missing bool     `json:"missing,omitempty"`
	Value   *string  `json:"value,omitempty"`
	Text    string   `json:"text"`            // An empty text keeps the value.
	Level   string   `json:"level,omitempty"` // replaces that of the steps
}

// Parse reads a view that a client has sent. Its errors wrap ErrInvalid.
func Parse(text []byte) (v View, err error) {
	if !utf8.Valid(text) {
		return v, fmt.Errorf("%w: it is not UTF-8", ErrInvalid)
	}
	if err = strict.Decode(text, &v); err == nil {
		err = v.check()
	}
	if err != nil {
		return View{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if v.Imported != nil {
		v.UID = v.Imported.UID
	}
	v.Imported = nil
	v.Warnings = nil
	return v, nil
}

func (v *View) check() error {
	return cmp.Or(v.checkPanels(), v.checkLayouts(), v.checkLooks(), checkVariables(v.Variables))
}

func (v *View) checkPanels() error {
	if len(v.Panels) == 0 || len(v.Panels) > PanelsMax {
		return fmt.Errorf("it has %d panels, and needs 1 to %d", len(v.Panels), PanelsMax)
	}
	for i, p := range v.Panels {
		switch {
		case len(p.Queries) == 0 || len(p.Queries) > QueriesMax:
			return fmt.Errorf("panel %d has %d queries, and needs 1 to %d", i+1, len(p.Queries), QueriesMax)
		case utf8.RuneCountInString(p.Title) > NameRunesMax:
			return fmt.Errorf("the title of panel %d has more than %d characters", i+1, NameRunesMax)
		case !slices.Contains([]string{"", "graph", "table", "plan", "json"}, p.Show):
			return fmt.Errorf("show of panel %d is not graph, table, plan or json", i+1)
		case !slices.Contains([]string{"", "lines", "stacked", "heatmap"}, p.Drawing):
			return fmt.Errorf("drawing of panel %d is not lines, stacked or heatmap", i+1)
		}
	}
	return nil
}

func (v *View) checkLayouts() error {
	for i, p := range v.Panels {
		switch {
		case !slices.Contains([]string{"", "number", "columns"}, p.Layout):
			return fmt.Errorf("layout of panel %d is not number or columns", i+1)
		case p.Layout != "" && p.Show != "table":
			return fmt.Errorf("layout of panel %d needs show to be table", i+1)
		case len(p.Styles) > len(p.Queries):
			return fmt.Errorf("panel %d has more styles than queries", i+1)
		}
		for _, style := range p.Styles {
			if style.Reduce != "" && !slices.Contains(reducers, style.Reduce) {
				return fmt.Errorf("reduce of panel %d is none of %s", i+1, strings.Join(reducers, ", "))
			}
		}
	}
	return nil
}

// checkName refuses the names that a path cannot carry, or that look like another one.
func checkName(name string) error {
	switch {
	case name == "" || utf8.RuneCountInString(name) > NameRunesMax || !utf8.ValidString(name):
		return fmt.Errorf("%w: its name needs 1 to %d characters", ErrInvalid, NameRunesMax)
	case name == "." || name == ".." || strings.ContainsAny(name, `/\`):
		return fmt.Errorf(`%w: its name may not be . or .., or have a / or \`, ErrInvalid)
	case name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("%w: its name may not begin or end with a space, or have control characters", ErrInvalid)
	}
	return nil
}

// A row is
//
//	v | tenant u32 | name bytes  ->  the byte 1, then the View in JSON without its name
const (
	prefixBytes = 5
	format      = 1
)

func rowKey(tenant series.TenantID, name string) []byte {
	return append(keyspace.AppendUint32([]byte{keyspace.Views}, uint32(tenant)), name...)
}

func encode(v View) ([]byte, error) {
	v.Name = ""
	body, err := json.Marshal(v)
	return append([]byte{format}, body...), err
}

// decode returns the name also with an error, if the key has one.
func decode(key, value []byte) (v View, err error) {
	name := string(key[min(len(key), prefixBytes):])
	if name == "" || len(value) == 0 || value[0] != format {
		err = errors.New("the row has an unknown format")
	} else {
		var stored storedView
		err = json.Unmarshal(value[1:], &stored)
		v = stored.view()
	}
	if err == nil {
		err = v.checkPanels()
	}
	if err != nil {
		return View{Name: name}, fmt.Errorf("%w: view %q: %w", kv.ErrCorrupt, name, err)
	}
	v.Name = name
	return v, nil
}

// summarize returns what a list shows of a row.
func summarize(key, value []byte) Entry {
	v, err := decode(key, value)
	e := Entry{Name: v.Name, Panels: len(v.Panels), Version: v.Version, Changed: v.Changed, Author: v.Author, UID: v.UID}
	if v.Imported != nil {
		e.UID = v.Imported.UID
		e.imported = *v.Imported
	}
	if err != nil {
		e.Version = damagedVersion
		e.Error = err.Error()
	}
	return e
}

// CheckRow returns an error if a row of keyspace.Views is damaged.
func CheckRow(key, value []byte) error {
	_, err := decode(key, value)
	return err
}
