package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer/keys"
)

const docsHelp = `Find, import and export the documents of a running server.

  varve docs collections
  varve docs import users users.csv
  varve docs find users '{age: {$gt: 30}}' --sort=-age
  varve docs export users > users.jsonl

A collection is named database.collection, or without a dot in the default database.
`

const docsCollectionsHelp = `List the collections with their sizes and indexes.

  varve docs collections
  varve docs collections --database=shop --json

`

const docsFindHelp = `Print the documents that match FILTER, a line of JSON each. FILTER is JSON or the
syntax of MongoDB's shell. A terminal gets the first 20 unless --limit is given.

  varve docs find users
  varve docs find users '{"address.city": "Paris"}' --sort=-age --projection=name,age

`

const docsExplainHelp = `Run a query, and show how it read the collection and what that took.

  varve docs explain users '{age: {$gt: 30}}' --sort=name

`

const (
	// findShown is the limit of a find on a terminal.
	findShown = 20
	findPage  = 1000
)

// docsCommand groups the commands for documents.
func (p *program) docsCommand() *cobra.Command {
	return newGroup("docs", "find, import and export documents", docsHelp,
		p.docsCollectionsCommand(), p.docsFindCommand(), p.docsExplainCommand(), p.docsImportCommand(), p.docsExportCommand())
}

// docsPath returns the path of an operation on the client's collection, without empty parameters.
func docsPath(c *keys.Client, operation string, parameters map[string]string) string {
	query := url.Values{}
	for name, value := range parameters {
		if value != "" {
			query.Set(name, value)
		}
	}
	return "/kv/docs/" + url.PathEscape(c.Space) + "/" + operation + "?" + query.Encode()
}

// documentQuery are the flags that find, explain and export share.
type documentQuery struct {
	sort, projection, hint string
	limit, skip            int
}

func (q *documentQuery) bind(set *pflag.FlagSet) {
	set.StringVar(&q.sort, "sort", "", "fields to sort by, such as -age,name; a minus sorts in descending order")
	set.StringVar(&q.projection, "projection", "", "fields to show, such as name,-_id; a minus leaves one out")
	set.IntVar(&q.limit, "limit", 0, "at most so many documents; 0 for all")
	set.IntVar(&q.skip, "skip", 0, "leave out so many documents first")
	set.StringVar(&q.hint, "hint", "", "name or keys of the index to use")
}

// parameters returns those of a request. args may hold the filter.
func (q *documentQuery) parameters(args []string) map[string]string {
	return map[string]string{
		"filter": optional(args, 0), "sort": q.sort, "projection": q.projection, "hint": q.hint,
		"limit": strconv.Itoa(q.limit), "skip": strconv.Itoa(q.skip),
	}
}

// writeLine writes a line of a server's data: escaped on a terminal, and as it is in a pipe.
func (p *program) writeLine(line []byte) error {
	text := string(line)
	if p.screen.Terminal {
		text = terminal.Text(text)
	}
	_, err := fmt.Fprintln(p.stdout, text)
	return err
}

func (p *program) docsCollectionsCommand() *cobra.Command {
	var database string
	var asJSON bool
	run := func(ctx context.Context, c *keys.Client, _ []string) error {
		c.Warn = p.warnOnce()
		var answer struct{ Collections []json.RawMessage }
		c.Waiting = p.sayWaiting
		if err := c.Read(ctx, "/kv/docs?database="+url.QueryEscape(database), &answer); err != nil {
			return err
		}
		if asJSON {
			return p.writeLines(answer.Collections)
		}
		return p.writeCollections(answer.Collections)
	}
	cmd := newKVCommand("collections", "list collections", docsCollectionsHelp, run)
	cmd.Flags().StringVar(&database, "database", "", "list only the collections of this database")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each collection")
	return cmd
}

func (p *program) writeLines(lines []json.RawMessage) error {
	for _, line := range lines {
		if err := p.writeLine(line); err != nil {
			return err
		}
	}
	return nil
}

func (p *program) writeCollections(all []json.RawMessage) error {
	if len(all) == 0 {
		p.say("there are no collections; varve docs import makes one")
		return nil
	}
	table := readable.Table{Right: []int{1, 2, 3}}
	table.Add("COLLECTION", "DOCUMENTS", "SIZE", "INDEX SIZE", "INDEXES")
	for _, text := range all {
		var c struct {
			Name       string
			Documents  int64
			Bytes      float64
			IndexBytes float64 `json:"index_bytes"`
			Indexes    []struct{ Name, State string }
		}
		if err := json.Unmarshal(text, &c); err != nil {
			return fmt.Errorf("read the list of collections: %w", err)
		}
		var indexes []string
		for _, x := range c.Indexes {
			indexes = append(indexes, strings.TrimSuffix(x.Name+" ("+x.State+")", " (ready)"))
		}
		table.Add(c.Name, readable.Count(c.Documents), readable.Bytes.Format(c.Bytes), readable.Bytes.Format(c.IndexBytes),
			strings.Join(indexes, ", "))
	}
	return table.Write(p.stdout, p.columns())
}

func (p *program) docsFindCommand() *cobra.Command {
	var q documentQuery
	var cmd *cobra.Command
	run := func(ctx context.Context, c *keys.Client, args []string) error {
		c.Warn = p.warnOnce()
		cut := p.screen.Terminal && !cmd.Flags().Changed("limit")
		if cut {
			q.limit = findShown
		}
		more, err := p.findDocuments(ctx, c, q.parameters(args), q.limit)
		if more && cut {
			p.say("these are the first %d documents; --limit=0 shows all", findShown)
		}
		return err
	}
	cmd = newKVCommand("find COLLECTION [FILTER]", "print documents", docsFindHelp, run)
	q.bind(cmd.Flags())
	return cmd
}

// findDocuments prints page after page, and reports whether more documents match than the limit.
func (p *program) findDocuments(ctx context.Context, c *keys.Client, parameters map[string]string, limit int) (more bool, err error) {
	c.Waiting = p.sayWaiting
	for shown := 0; ; {
		size := findPage
		if limit != 0 {
			size = min(size, limit-shown)
		}
		parameters["limit"] = strconv.Itoa(size)
		var page struct {
			Documents []json.RawMessage
			Cursor    string
		}
		if err := c.Read(ctx, docsPath(c, "_find", parameters), &page); err != nil {
			return false, err
		}
		shown += len(page.Documents)
		if shown == 0 { // A missing collection has no documents either.
			if err = c.Read(ctx, docsPath(c, "_info", nil), nil); err == nil && p.screen.Terminal {
				p.say("no document matches")
			}
			return false, err
		}
		if err := p.writeLines(page.Documents); err != nil || page.Cursor == "" || shown == limit {
			return page.Cursor != "", err
		}
		parameters["cursor"] = page.Cursor
		delete(parameters, "skip")
	}
}

// documentPlan is how a query reads a collection.
type documentPlan struct {
	Kind, Reason string
	Sorts        bool
	Scans        []struct {
		Index  string
		Fields []struct {
			Path   string
			Bounds []string
		}
	}
}

func (plan documentPlan) String() string {
	var scans []string
	for _, scan := range plan.Scans {
		var bounds []string
		for _, f := range scan.Fields {
			bounds = append(bounds, f.Path+" "+strings.Join(f.Bounds, " "))
		}
		scans = append(scans, scan.Index+" ("+strings.Join(bounds, "; ")+")")
	}
	text := plan.Kind
	if plan.Kind != "collection scan" && len(scans) > 0 {
		text += " of " + strings.Join(scans, " and ")
	}
	if plan.Sorts {
		text += ", then a sort in memory"
	}
	return text
}

func (p *program) docsExplainCommand() *cobra.Command {
	var q documentQuery
	var asJSON bool
	run := func(ctx context.Context, c *keys.Client, args []string) error {
		c.Waiting = p.sayWaiting
		if err := c.Read(ctx, docsPath(c, "_info", nil), nil); err != nil { // A missing collection has a plan too.
			return err
		}
		var answer json.RawMessage
		if err := c.Read(ctx, docsPath(c, "_explain", q.parameters(args)), &answer); err != nil {
			return err
		}
		if asJSON {
			return p.writeLine(answer)
		}
		return p.writeExplanation(answer)
	}
	cmd := newKVCommand("explain COLLECTION [FILTER]", "show the plan of a query", docsExplainHelp, run)
	q.bind(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the server's explanation in JSON")
	return cmd
}

func (p *program) writeExplanation(answer json.RawMessage) error {
	var e struct {
		Plan      documentPlan
		Reason    string
		Rejected  []documentPlan
		Abandoned *documentPlan
		Keys      int64 `json:"keys_examined"`
		Documents int64 `json:"documents_examined"`
		Returned  int64
		Seconds   float64
	}
	if err := json.Unmarshal(answer, &e); err != nil {
		return fmt.Errorf("read the explanation: %w", err)
	}
	var table readable.Table
	table.Add("plan", e.Plan.String())
	table.Add("reason", e.Reason)
	table.Add("examined", readable.Counted(e.Keys, "key")+", "+readable.Counted(e.Documents, "document"))
	table.Add("returned", readable.Counted(e.Returned, "document")+" in "+readable.Seconds.Format(e.Seconds))
	if e.Abandoned != nil {
		table.Add("abandoned", strings.TrimSuffix(e.Abandoned.String()+": "+e.Abandoned.Reason, ": "))
	}
	for _, plan := range e.Rejected {
		table.Add("rejected", plan.String()+": "+plan.Reason)
	}
	return table.Write(p.stdout, p.columns())
}
