package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer"
)

const importCSVHelp = `Import CSV files, as spreadsheets and loggers write them.

  varve import csv readings.csv
  varve import csv january.csv february.csv --dates=dmy --yes
  varve import csv readings.csv --format=1:time:rfc3339,2:label:room,3:metric:temperature

The command detects the columns from the whole file, and shows them before it imports
anything. --format sets them instead, as a list of column:kind:name. Kinds are metric, label
and time; the label __name__ names the metric of its row. Times are unix_s, unix_ms,
unix_us, unix_ns, rfc3339, or custom: with 2 January 2006, 15:04:05 as the file would
write it, such as custom:02.01.2006 15:04. custom:15:04-* reads the start of an interval.
Days and times of day may be two columns. The kind series is a metric with labels, as
in 2:series:up{job="node"}. --format=influx reads the CSV of InfluxDB 1 or 2.

Numbers may have a unit, a percent sign or a currency. Rows that give one series several
values for one time stop the import: --label names the column that tells them apart.

`

// tableImporter is one invocation of varve import csv.
type tableImporter struct {
	importer
	ask func(question string) (bool, error) // nil: nobody is there

	format, delimiter, decimal, dates string
	zone, encoding                    string
	table                             tableFlags
	yes, dryRun, exact                bool
}

// tableFlags say what the rows and columns of a table are.
type tableFlags struct {
	command  string // that reads the table, up to its path; default: that of an import
	skip     int
	metric   string
	asLabels []string
}

// importCSVCommand copies tables into a server.
func importCSVCommand(i importer) *cobra.Command {
	t := tableImporter{importer: i}
	if terminal.SizeOf(os.Stdin, os.Getenv).Terminal && i.progress != nil {
		t.ask = askAtTerminal
	}
	return t.command()
}

// askAtTerminal asks for a yes.
func askAtTerminal(question string) (bool, error) {
	fmt.Fprint(os.Stderr, terminal.Lines(question)+" [y/N] ")
	answer, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil && err != io.EOF {
		return false, err
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

func (t *tableImporter) command() *cobra.Command {
	cmd := newCommand("csv FILE...", "import CSV files", importCSVHelp, t.run)
	set := cmd.Flags()
	bindAddress(set, &t.url, "address of the server")
	t.bindTable(set)
	set.BoolVar(&t.yes, "yes", false, "import without asking for confirmation")
	set.BoolVar(&t.dryRun, "dry-run", false, "show the columns and import nothing")
	t.bindKeep1970(set)
	t.bindKeepGreatest(set)
	t.bindGap(set)
	t.bindSending(set)
	return cmd
}

// bindTable binds the flags that say how a table is read.
func (t *tableImporter) bindTable(set *pflag.FlagSet) {
	set.StringVar(&t.format, "format", "", "meaning of each column (default: detected and shown)")
	set.StringVar(&t.delimiter, "delimiter", "", "delimiter of cells: a character, or tab")
	set.StringVar(&t.decimal, "decimal", "", "decimal separator of numbers: . or ,")
	set.StringVar(&t.dates, "dates", "", "order of dates such as 01/02/2024 or 01.02.24: dmy, mdy or ymd")
	set.StringVar(&t.zone, "zone", "", "time zone of times without one, such as Europe/Berlin, or local (default: UTC)")
	set.StringVar(&t.encoding, "encoding", "utf-8", "encoding of the files, such as windows-1252")
	set.IntVar(&t.table.skip, "skip", 0, "with --format: rows above the data")
	set.BoolVar(&t.exact, "exact", false, "keep the ' that an export puts before a label such as =1+1")
	set.StringArrayVar(&t.table.asLabels, "label", nil, "header or number of a column that is a label, though it has numbers")
	set.StringVar(&t.table.metric, "metric", "", "name of series whose headers have only labels (default: the file's name)")
}

func (t *tableImporter) run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("%w: varve import csv needs files; see varve import csv --help", errUsage)
	}
	if t.options.State != "" && len(args) > 1 {
		return fmt.Errorf("%w: --state is for one file", errUsage)
	}
	hints, page, err := t.hints()
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	tables, remove, err := t.tables(args, page, hints)
	defer remove()
	if err == nil {
		err = t.check(ctx, tables)
	}
	if err != nil || t.dryRun {
		return err
	}
	if t.format == "" && !t.yes {
		if t.ask == nil {
			return fmt.Errorf("%w: nothing was imported: look at the columns above, then add --yes, or say them as in the commands above", errUsage)
		}
		if yes, err := t.ask("Import the columns as shown?"); err != nil || !yes {
			return errors.Join(err, fmt.Errorf("%w: nothing was imported: --format says what the columns are", errUsage))
		}
	}
	var all []error
	for _, one := range tables {
		from, err := one.open()
		if err != nil {
			return err
		}
		t.labels.ofRows = one.rowLabels
		err = t.send(ctx, from, false)
		if count := one.unmarked.Load(); count > 0 {
			fmt.Fprintf(t.stdout, "%s: %s stored without the ' that marks text for spreadsheets; --exact keeps it\n",
				one.options.Name, readable.Plural(count, "label"))
		}
		if err != nil && !errors.Is(err, errLost) {
			return err
		}
		all = append(all, err)
	}
	return errors.Join(all...)
}

// importedTable is a file and how it is read.
type importedTable struct {
	path      string // of a pipe's copy, if the pipe is read before the import
	stdin     io.Reader
	options   transfer.LineOptions
	whole     []string // the headers, or else the numbers, of the metrics that have only whole numbers
	unmarked  atomic.Int64
	rowLabels []string // the labels that differ in every row
}

func (i *importedTable) open() (transfer.Source, error) {
	return transfer.OpenLines(i.path, i.stdin, transfer.CSV, i.options)
}

// tables returns how each file is to be read; what was found out is shown. Remove removes the copies of pipes.
func (t *tableImporter) tables(names []string, page transfer.CodePage, hints transfer.TableHints) (
	all []*importedTable, remove func(), err error,
) {
	var copies []func()
	remove = func() {
		for _, one := range copies {
			one()
		}
	}
	said, err := t.said(hints)
	if err != nil {
		return nil, remove, fmt.Errorf("%w: %w", errUsage, err)
	}
	for _, name := range names {
		if name == "-" && t.format == "" {
			return nil, remove, fmt.Errorf("%w: stdin needs --format", errUsage)
		}
		table := &importedTable{path: name, stdin: t.stdin, options: transfer.LineOptions{Now: t.now, Table: said, Page: page, Name: name}}
		table.options.Keep1970 = t.keep1970
		if t.format == "" || !t.options.KeepGreatest || len(names) > 1 {
			var removeCopy func()
			table.path, removeCopy, err = transfer.Spool(name, t.stdin)
			copies = append(copies, removeCopy)
		}
		if err == nil && t.format == "" {
			err = t.survey(table, hints)
		}
		if err != nil {
			return nil, remove, err
		}
		if !t.exact {
			table.options.Table.Unmarked = &table.unmarked
		}
		all = append(all, table)
	}
	return all, remove, nil
}

// said returns what --format and the flags beside it say.
func (t *tableImporter) said(hints transfer.TableHints) (o transfer.TableOptions, err error) {
	o = transfer.TableOptions{Delimiter: hints.Delimiter, Decimal: hints.Decimal, Skip: t.table.skip, Zone: hints.Zone}
	o.AsLabels = t.table.asLabels
	o.Annotated = t.format == transfer.AnnotatedTable
	if o.Annotated || t.format == "" {
		return o, nil
	}
	if len(t.table.asLabels) > 0 || t.table.metric != "" {
		return o, errors.New("--format names the labels and the metrics, so it excludes --label and --metric")
	}
	o.Units = true
	if o.Columns, err = transfer.ParseTableFormat(t.format); err != nil {
		return o, fmt.Errorf("--format: %w", err)
	}
	return o, nil
}

// survey finds out how a file is to be read, and shows it.
func (t *tableImporter) survey(table *importedTable, hints transfer.TableHints) error {
	name := table.options.Name
	// Grafana calls a file "Panel title-data-2024-01-31 10_45_00.csv".
	title, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(name), filepath.Ext(name)), "-data-")
	hints.Metric = cmp.Or(t.table.metric, title)
	hints.AsLabels = t.table.asLabels
	hints.Now = t.now
	guess, err := transfer.SurveyTable(table.path, table.options.Page, hints)
	if undecided, ok := errors.AsType[*transfer.UndecidedTable](err); ok {
		return t.offerFormats(name, guess, undecided)
	}
	if fix := remedy(err); fix != "" {
		return fmt.Errorf("%w: %s: %w: %s", errUsage, name, err, fix)
	}
	if err != nil {
		return err
	}
	var found []string
	metrics := 0
	for i, c := range guess.Columns {
		if c.Kind.String() == "metric" {
			metrics++
		}
		column := strconv.Itoa(i + 1)
		if !guess.Annotated && c.Kind.String() == "label" {
			found = append(found, column)
		}
		if i < len(guess.Headers) {
			column = cmp.Or(guess.Headers[i], column)
		}
		if c.Kind.String() == "label" {
			found = append(found, column)
		} else if c.Whole || guess.Annotated && column == "result" {
			table.whole = append(table.whole, column)
		}
	}
	if metrics == 1 && !guess.Annotated { // The only column of values cannot become a label.
		table.whole = nil
	}
	for _, label := range t.table.asLabels {
		if !slices.Contains(found, label) {
			return fmt.Errorf("%w: --label: %s has no column %q that can be a label; its headers are %q", errUsage, name, label, guess.Headers)
		}
	}
	table.options.Table = guess.Options
	table.rowLabels = guess.Doubts.Unique
	return t.show(name, guess)
}

// offerFormats prints the command for each reading of a file, and stops the import.
func (t *tableImporter) offerFormats(path string, g transfer.TableGuess, undecided *transfer.UndecidedTable) error {
	for _, reading := range undecided.Readings {
		g.Columns = reading.Columns
		fmt.Fprintf(t.stdout, "%s:\n  %s\n", reading.Condition, t.commandFor(path, g))
	}
	return fmt.Errorf("%w: %s: %w: nothing was imported, so say --format as shown above", errUsage, path, undecided)
}

// check reads all files, and stops the import before any sample is sent if rows meet in one series and time.
func (t *tableImporter) check(ctx context.Context, tables []*importedTable) error {
	if t.options.KeepGreatest && len(tables) == 1 { // The report counts the loss.
		return nil
	}
	var sources []transfer.Source
	var flags []string
	for _, table := range tables {
		from, err := table.open()
		if err != nil {
			return err
		}
		if from, err = transfer.DropLabels(from, t.labels.drop); err != nil {
			return fmt.Errorf("%w: --drop-label: %w", errUsage, err)
		}
		sources = append(sources, from)
		for _, column := range table.whole {
			if flag := "--label=" + terminal.ShellWord(column); !slices.Contains(flags, flag) {
				flags = append(flags, flag)
			}
		}
	}
	err := transfer.CheckConflicts(ctx, sources)
	conflict, found := errors.AsType[*transfer.ConflictError](err)
	switch {
	case !found:
		return err
	case t.options.KeepGreatest: // The report of a file knows nothing of the other files.
		_, err = fmt.Fprintf(t.stdout, "all files together lose %s: %s\n\n", readable.Plural(conflict.Lost, "value"), conflict.Example)
		return err
	case slices.ContainsFunc(tables, func(one *importedTable) bool { return one.options.Table.InRepeatedHour(conflict.At) }):
		return fmt.Errorf("%w: nothing was imported: %w. The clock repeats that hour when summer time ends. "+
			"Write the times in UTC or with an offset, or add --keep-greatest", errUsage, err)
	}
	how := "--label=HEADER"
	if t.format != "" && t.format != transfer.AnnotatedTable {
		how = "--format"
	} else if len(flags) > 0 {
		how = strings.Join(flags[:min(len(flags), 5)], " or ")
	}
	return fmt.Errorf("%w: nothing was imported: %w. If a column tells the rows apart, make it a label with %s. "+
		"Otherwise correct the rows, or add --keep-greatest", errUsage, err, how)
}

// remedy says which flag settles what a file leaves open; nothing where none does.
func remedy(err error) string {
	unsure, ok := errors.AsType[*transfer.Ambiguity](err)
	switch {
	case ok && unsure.Orders[0] != "":
		return fmt.Sprintf("say --dates=%s for %s, or --dates=%s for %s",
			unsure.Orders[0], unsure.Readings[0], unsure.Orders[1], unsure.Readings[1])
	case ok:
		return "say --decimal=. or --decimal=,"
	case errors.Is(err, transfer.ErrTableEncoding):
		return "say --encoding=windows-1252 for files of Western European Windows, or another code page"
	case errors.Is(err, transfer.ErrTableUnits):
		return "export the values without units (in Grafana, turn off Formatted data), or say --label for a column of names"
	case errors.Is(err, transfer.ErrTableZone):
		return "say --zone, such as --zone=Europe/Berlin, --zone=UTC, or --zone=Etc/GMT-1 for a clock that is always one hour ahead of UTC"
	case errors.Is(err, transfer.ErrTableUnknown):
		return "say --format, or --dates for an unusual order of day, month and year; see varve import csv --help"
	}
	return ""
}

// hints reads the flags that say something of the files.
func (t *tableImporter) hints() (h transfer.TableHints, page transfer.CodePage, err error) {
	if page, err = transfer.ParseCodePage(t.encoding); err != nil {
		return h, page, fmt.Errorf("--encoding: %w", err)
	}
	switch t.delimiter {
	case "":
	case "tab", `\t`:
		h.Delimiter = '\t'
	default:
		if h.Delimiter = t.delimiter[0]; len(t.delimiter) > 1 || h.Delimiter >= 0x80 || strings.ContainsAny(t.delimiter, "\"\r\n") {
			return h, page, fmt.Errorf("--delimiter is %q: use one character, such as ; or tab", t.delimiter)
		}
	}
	switch t.decimal {
	case "":
	case ".", ",":
		h.Decimal = t.decimal[0]
	default:
		return h, page, fmt.Errorf("--decimal is %q: use . or ,", t.decimal)
	}
	if !slices.Contains([]string{"", "dmy", "mdy", "ymd"}, t.dates) {
		return h, page, fmt.Errorf("--dates is %q: use dmy, mdy or ymd", t.dates)
	}
	h.Dates = transfer.TableDates(t.dates)
	if t.zone == "" {
		return h, page, nil
	}
	if t.zone == "local" {
		h.Zone = t.now.Location()
	} else if h.Zone, err = time.LoadLocation(t.zone); err != nil {
		err = fmt.Errorf("--zone: %w", err)
	}
	return h, page, err
}

// show tells what was found out of a file, and how to say the same by flags.
func (t *tableImporter) show(path string, g transfer.TableGuess) error {
	fmt.Fprintf(t.stdout, "%s: %s from line %d on\n", path, readable.Plural(g.Rows, "row"), g.Line)
	for _, title := range g.Titles {
		fmt.Fprintf(t.stdout, "  line %d has numbers, but is left out as a title: %s\n", title.Line, oneLine(title.Text))
	}
	w := tabwriter.NewWriter(t.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  column\tis\tname\theader\tfor example")
	for i, c := range g.Columns {
		header := ""
		if i < len(g.Headers) {
			header = oneLine(g.Headers[i])
		}
		name := c.Series()
		if c.Kind.String() == "time" {
			name = ""
		}
		fmt.Fprintf(w, "  %d\t%s\t%s\t%s\t%s\n", i+1, c.Kind, name, header, oneLine(g.Meaning(i)))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, name := range g.Doubts.Unique {
		if !slices.Contains(t.labels.drop, name) {
			fmt.Fprintf(t.stdout, "  warning: the label %s differs in every row, as the times do, so each sample becomes a series: "+
				"--drop-label=%[1]s leaves it out\n", name)
		}
	}
	for _, warning := range g.Doubts.Warnings {
		fmt.Fprintf(t.stdout, "  warning: %s\n", warning)
	}
	_, err := fmt.Fprintf(t.stdout, "The same, said by flags:\n  %s\n\n", t.commandFor(path, g))
	return err
}

// commandFor returns the command that reads a file as a guess says.
func (t *tableImporter) commandFor(path string, g transfer.TableGuess) string {
	delimiter := string(g.Delimiter)
	if g.Delimiter == '\t' {
		delimiter = "tab"
	}
	reads := cmp.Or(t.table.command, "varve import csv ") + terminal.ShellWord(path)
	command := fmt.Sprintf("%s --format=%s --delimiter=%s --decimal=%c --skip=%d",
		reads, terminal.ShellWord(transfer.TableFormat(g.Columns)), terminal.ShellWord(delimiter), g.Decimal, g.Skip)
	if g.Annotated {
		command = fmt.Sprintf("%s --format=%s --delimiter=%s", reads, transfer.AnnotatedTable, terminal.ShellWord(delimiter))
		for _, label := range g.AsLabels {
			command += " --label=" + terminal.ShellWord(label)
		}
	}
	if t.options.KeepGreatest {
		command += " --keep-greatest"
	}
	if t.zone != "" {
		command += " --zone=" + terminal.ShellWord(t.zone)
	}
	if t.encoding != "utf-8" {
		command += " --encoding=" + terminal.ShellWord(t.encoding)
	}
	if t.exact {
		command += " --exact"
	}
	return command
}

// oneLine makes the text of a file safe for one line of a terminal.
func oneLine(s string) string { return terminal.Text(strings.Join(strings.Fields(s), " ")) }
