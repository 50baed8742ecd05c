package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/internal/trailer"
	"github.com/varve-db/varve/transfer/keys"
)

const docsImportHelp = `Store the documents of FILE, or of standard input, in a collection. The server detects
JSON lines, a JSON array or CSV, also compressed. A bad line is named and left out, and
the exit code is then 1. For CSV, the command prints the type that each column got.

  varve docs import users users.jsonl
  varve docs import users users.csv --types=zip:string,price:decimal
  varve docs import users users.jsonl.gz --upsert

`

const docsExportHelp = `Write one snapshot of the documents that match FILTER to standard output. The JSON is
canonical Extended JSON, so varve docs import restores every type. Indexes and schemas
are not exported. If damaged documents are left out, the exit code is 1.

  varve docs export users > users.jsonl
  varve docs export users '{age: {$gt: 30}}' --format=csv --fields=name,address.city

`

// documentsReport is the server's report of an import of documents.
type documentsReport struct {
	Inserted, Replaced, Failed int64
	Errors, Warnings           []struct {
		Line  int64
		Error string
	}
	StoppedAt int64 `json:"stopped_at_line"`
	Columns   []struct{ Name, Type string }
	Notes     []string
	Marks     int64 `json:"marks_removed"`
}

func (p *program) docsImportCommand() *cobra.Command {
	var format, delimiter, decimal, types, fields, charset string
	var upsert, exact bool
	run := func(ctx context.Context, c *keys.Client, args []string) error {
		input, _, err := p.openInput(ctx, optional(args, 0))
		if err != nil {
			return err
		}
		defer input.Close()
		parameters := map[string]string{
			"format": format, "delimiter": delimiter, "types": types, "fields": fields, "charset": charset,
			"decimal": cmp.Or(map[string]string{".": "point", ",": "comma"}[decimal], decimal), "exact": strconv.FormatBool(exact),
		}
		if upsert {
			parameters["mode"] = "upsert"
		}
		var report documentsReport
		err = c.Call(ctx, http.MethodPost, docsPath(c, "_import", parameters), input, &report)
		refusal, refused := errors.AsType[*keys.Refusal](err)
		switch {
		case refused && (json.Unmarshal(refusal.Body, &report) != nil || report.Failed+report.StoppedAt == 0):
			return err
		case errors.Is(err, connect.ErrForeign):
			return err
		case err != nil && !refused:
			return fmt.Errorf("%w; a part of the documents may be stored", err)
		}
		return p.reportDocuments(report, err)
	}
	cmd := newKVCommand("import COLLECTION [FILE]", "store JSON or CSV", docsImportHelp, run)
	set := cmd.Flags()
	set.BoolVar(&upsert, "upsert", false, "replace documents by _id, so that the import can be repeated")
	set.StringVar(&format, "format", "", "jsonl, json or csv (default: detected)")
	set.StringVar(&types, "types", "", "types of CSV columns, such as zip:string,price:decimal,born:date")
	set.StringVar(&fields, "fields", "", "names of the CSV columns, if the file has no header")
	set.StringVar(&delimiter, "delimiter", "", "delimiter of cells: a character, comma, semicolon or tab (default: detected)")
	set.StringVar(&decimal, "decimal", "", "decimal separator of numbers in CSV: point or comma")
	set.StringVar(&charset, "charset", "", "windows-1252, if the file is not UTF-8 or UTF-16")
	set.BoolVar(&exact, "exact", false, "keep the ' that an export puts before a cell such as =1+1")
	return cmd
}

// reportDocuments prints what became of the lines. refusal is the server's, or nil.
func (p *program) reportDocuments(r documentsReport, refusal error) error {
	var columns []string
	for _, c := range r.Columns {
		columns = append(columns, c.Name+":"+c.Type)
	}
	if len(columns) > 0 {
		p.say("columns: %s", strings.Join(columns, ", "))
	}
	for _, note := range r.Notes {
		p.say("note: %s", note)
	}
	if r.Marks > 0 {
		p.say("note: the ' that marks text for spreadsheets was removed from %s; --exact keeps it", readable.Counted(r.Marks, "cell"))
	}
	for _, f := range r.Warnings[:min(len(r.Warnings), kvRefusalsShown)] {
		p.say("warning: line %d: %s", f.Line, f.Error)
	}
	for _, f := range r.Errors[:min(len(r.Errors), kvRefusalsShown)] {
		p.say("line %d: %s", f.Line, f.Error)
	}
	fmt.Fprintf(p.stdout, "%s inserted, %s replaced, %s refused\n",
		readable.Counted(r.Inserted, "document"), readable.Count(r.Replaced), readable.Count(r.Failed))
	switch {
	case r.StoppedAt > 0:
		return fmt.Errorf("the import stopped at line %d: %w", r.StoppedAt, refusal)
	case r.Failed > 0:
		return fmt.Errorf("the server refused %s, and stored the others", readable.Counted(r.Failed, "document"))
	case r.Inserted+r.Replaced == 0:
		p.say("note: the input has no documents, so it creates no collection")
	}
	return nil
}

func (p *program) docsExportCommand() *cobra.Command {
	var q documentQuery
	var format, fields, delimiter string
	var relaxed, exact bool
	run := func(ctx context.Context, c *keys.Client, args []string) error {
		c.Warn = p.warnOnce()
		parameters := q.parameters(args)
		maps.Copy(parameters, map[string]string{
			"format": format, "fields": fields, "delimiter": delimiter,
			"canonical": strconv.FormatBool(!relaxed), "exact": strconv.FormatBool(exact),
		})
		c.Waiting = p.sayWaiting
		response, err := c.Open(ctx, docsPath(c, "_export", parameters))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if kind, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";"); kind != "text/csv" && !strings.HasSuffix(kind, "json") {
			return fmt.Errorf("request to %s: %w", c.Server, connect.ErrForeign)
		}
		if _, err := io.Copy(p.stdout, response.Body); err != nil {
			return fmt.Errorf("the export is incomplete: %w", err)
		}
		if omitted := response.Header.Get("Varve-Omitted"); omitted != "" {
			fmt.Fprintf(p.stderr, "note: the export has only documents; declare these again before an import: %s\n", terminal.Lines(omitted))
		}
		if damaged := cmp.Or(response.Trailer.Get("Varve-Damaged"), response.Header.Get("Varve-Damaged"), "0"); damaged != "0" {
			return fmt.Errorf("damaged documents were left out: %s", damaged)
		}
		if trailer.Absent(response) {
			return trailer.ErrDropped
		}
		return nil
	}
	cmd := newKVCommand("export COLLECTION [FILTER]", "write JSON or CSV", docsExportHelp, run)
	set := cmd.Flags()
	set.StringVar(&format, "format", "jsonl", "jsonl, json for one array, or csv, which has no types")
	set.BoolVar(&relaxed, "relaxed", false, "write numbers as plain JSON, which loses their types")
	set.StringVar(&fields, "fields", "", "columns of CSV, such as name,address.city (default: all)")
	set.StringVar(&delimiter, "delimiter", "", "delimiter of cells of CSV: a character, comma, semicolon or tab")
	set.BoolVar(&exact, "exact", false, "in CSV, put no ' before text that looks like a formula")
	q.bind(set)
	return cmd
}
