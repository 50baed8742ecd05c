package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

const importGrafanaHelp = `Import Grafana dashboards from their JSON, or from Kubernetes ConfigMaps.

  varve import grafana node-exporter.json
  varve import grafana dashboards/ --dry-run
  varve import grafana manifests/grafana-dashboardDefinitions.yaml
  varve import grafana redis.json --name='Redis, staging' --tenant=team

A directory stands for all .json files below it or, if it has none, for its YAML files.
- stands for standard input.
The report lists each panel that is left out, changed, or drawn in another form.

Importing a dashboard again updates it, and a new title with the same uid renames it.
A dashboard that was made or edited in Varve, or imported from another dashboard,
is replaced only with --overwrite.
If a file is refused, the command imports the other files and exits with 1.

`

const (
	dashboardBytesMax = 8 << 20 // the server's limit
	dashboardWait     = time.Minute
)

// grafanaImport is one invocation of varve import grafana. The server converts the files.
type grafanaImport struct {
	stdin  io.Reader
	stdout io.Writer

	url, name               string
	reach                   connect.Options
	dryRun, overwrite, json bool

	client     *http.Client
	fileByName map[string]string // of the dashboards of this run
}

// dashboardOutcome has the server's report on a dashboard, or an error.
type dashboardOutcome struct {
	File   string          `json:"file"`
	Entry  string          `json:"entry,omitempty"` // in a manifest
	Report json.RawMessage `json:"report,omitempty"`
	Error  string          `json:"error,omitempty"`

	content []byte
}

func (o dashboardOutcome) source() string { return strings.TrimSuffix(o.File+": "+o.Entry, ": ") }

// panelCounts are those of a report, or the sums of several.
type panelCounts struct {
	Panels, Kept, Changed int
	LeftOut               int `json:"left_out"`
}

func (c panelCounts) String() string {
	return fmt.Sprintf("%d of %d keep their meaning, %d changed, %d left out", c.Kept, c.Panels, c.Changed, c.LeftOut)
}

// unusableServer is an error that each further file would meet too.
type unusableServer struct{ error }

func importGrafanaCommand(stdin io.Reader, stdout io.Writer) *cobra.Command {
	g := grafanaImport{stdin: stdin, stdout: stdout, fileByName: map[string]string{}}
	cmd := newCommand("grafana FILE|DIRECTORY...", "import Grafana dashboards", importGrafanaHelp, g.run)
	set := cmd.Flags()
	bindAddress(set, &g.url, "address of the server")
	set.StringVar(&g.name, "name", "", "name of the dashboard, for a single dashboard (default: its title)")
	set.BoolVar(&g.dryRun, "dry-run", false, "report what an import would do, and store nothing")
	set.BoolVar(&g.overwrite, "overwrite", false, "replace any dashboard of the same name")
	set.BoolVar(&g.json, "json", false, "report in JSON")
	bindReach(set, &g.reach)
	return cmd
}

func (g *grafanaImport) run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("%w: varve import grafana needs a file or a directory", errUsage)
	}
	client, err := g.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	g.client = client
	var all []dashboardOutcome
	for _, path := range args {
		all = append(all, g.findDashboards(path)...)
	}
	if g.name != "" && len(all) > 1 {
		return fmt.Errorf("%w: --name is for a single dashboard, and there are %d", errUsage, len(all))
	}
	failed := 0
	for i := range all {
		one := &all[i]
		if one.Error == "" {
			report, err := g.importFile(ctx, *one)
			if unusable, ok := errors.AsType[unusableServer](err); ok {
				stopped := fmt.Errorf("the import stopped at %s: %w", terminal.Text(one.source()), unusable.error)
				return errors.Join(g.write(all[:i]), stopped)
			}
			one.Report = report
			if err != nil {
				one.Error = err.Error()
			}
		}
		if one.Error != "" {
			failed++
		}
	}
	if err := g.write(all); err != nil || failed == 0 {
		return err
	}
	return fmt.Errorf("%w: %d of %s failed", errLost, failed, readable.Counted(len(all), "dashboard"))
}

// importFile first learns the dashboard's name by a dry run, so that a file cannot replace an earlier file's dashboard.
func (g *grafanaImport) importFile(ctx context.Context, one dashboardOutcome) (json.RawMessage, error) {
	if len(one.content) > dashboardBytesMax {
		return nil, fmt.Errorf("the file has more than %d MiB", dashboardBytesMax>>20)
	}
	report, err := g.post(ctx, one.content, g.name, true)
	if err != nil {
		return nil, err
	}
	var dashboard struct {
		Name        string
		RenamedFrom string `json:"renamed_from"`
	}
	if err := json.Unmarshal(report, &dashboard); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if earlier, taken := g.fileByName[dashboard.Name]; taken {
		return nil, fmt.Errorf("%s has the title %q too: import this file by itself with --name", earlier, dashboard.Name)
	}
	g.fileByName[dashboard.Name] = one.source()
	if _, sharesUID := g.fileByName[dashboard.RenamedFrom]; sharesUID {
		// A copied file often keeps its uid. With a name of its own, it does not rename the earlier file's dashboard.
		return g.post(ctx, one.content, dashboard.Name, g.dryRun)
	}
	if g.dryRun {
		return report, nil
	}
	return g.post(ctx, one.content, g.name, false)
}

func (g *grafanaImport) post(ctx context.Context, content []byte, name string, dryRun bool) (json.RawMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, dashboardWait)
	defer cancel()
	query := url.Values{"dry_run": {strconv.FormatBool(dryRun)}, "overwrite": {strconv.FormatBool(g.overwrite)}}
	if name != "" {
		query.Set("name", name)
	}
	address := strings.TrimRight(g.url, "/") + "/api/v1/import/grafana?" + query.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(content))
	if err != nil {
		return nil, unusableServer{fmt.Errorf("%w: %w", errUsage, err)}
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := g.client.Do(request)
	if err != nil {
		return nil, unusableServer{err}
	}
	defer response.Body.Close()
	return readDashboardReport(response)
}

// readDashboardReport tells the refusal of one file from a fault of the server.
func readDashboardReport(response *http.Response) (json.RawMessage, error) {
	text, err := io.ReadAll(io.LimitReader(response.Body, dashboardBytesMax))
	if err != nil {
		return nil, unusableServer{fmt.Errorf("read the response: %w", err)}
	}
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	if json.Unmarshal(text, &answer) == nil && answer.Status == "success" {
		return answer.Data, nil
	}
	err = errors.New(cmp.Or(answer.Error, fmt.Sprintf("status %s: %.400s", response.Status, bytes.TrimSpace(text))))
	switch response.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return nil, err
	case http.StatusConflict:
		return nil, fmt.Errorf("%w (--name, --overwrite)", err)
	}
	return nil, unusableServer{err}
}

func (g *grafanaImport) write(all []dashboardOutcome) error {
	if g.json {
		return writeJSON(g.stdout, all)
	}
	return writeAsText(g.stdout, func(w io.Writer) error {
		var total panelCounts
		imported := 0
		for _, one := range all {
			if err := g.writeOutcome(w, one, &total); err != nil {
				return err
			}
			if one.Error == "" {
				imported++
			}
		}
		if len(all) > 1 {
			g.writeTotal(w, imported, len(all), total)
		}
		return nil
	})
}

func writeImportLine(w io.Writer, label, text string) {
	fmt.Fprintf(w, "  %-11s %s\n", label, terminal.Text(text))
}

func (g *grafanaImport) writeTotal(w io.Writer, imported, dashboards int, panels panelCounts) {
	action := "imported"
	if g.dryRun {
		action = "would be imported"
	}
	fmt.Fprintln(w, "Total")
	writeImportLine(w, "dashboards", fmt.Sprintf("%d of %d %s", imported, dashboards, action))
	writeImportLine(w, "panels", panels.String())
}

// writeOutcome also adds the dashboard's panels to the total.
func (g *grafanaImport) writeOutcome(w io.Writer, one dashboardOutcome, total *panelCounts) error {
	line := func(label, text string) { writeImportLine(w, label, text) }
	fmt.Fprintln(w, terminal.Text(one.source()))
	if one.Error != "" {
		line("failed", one.Error)
		return nil
	}
	var r struct {
		panelCounts
		Name, Action string
		RenamedFrom  string `json:"renamed_from"`
		Notes        []struct{ Kind, Subject, Title, Section, Reason string }
	}
	if err := json.Unmarshal(one.Report, &r); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	if g.dryRun {
		r.Action = "would be " + r.Action
	}
	if r.RenamedFrom != "" {
		r.Action += fmt.Sprintf(", and renamed from %q", r.RenamedFrom)
	}
	line("dashboard", fmt.Sprintf("%q %s", r.Name, r.Action))
	line("panels", r.String())
	total.Panels += r.Panels
	total.Kept += r.Kept
	total.Changed += r.Changed
	total.LeftOut += r.LeftOut
	for _, kind := range []string{"left_out", "changed", "redrawn"} {
		for _, note := range r.Notes {
			if note.Kind != kind {
				continue
			}
			subject := fmt.Sprintf("%s %q", note.Subject, note.Title)
			if note.Section != "" {
				subject += fmt.Sprintf(" in %q", note.Section)
			}
			line(strings.ReplaceAll(kind, "_", " "), subject+": "+note.Reason)
		}
	}
	return nil
}
