package documents

import (
	"cmp"
	"strconv"

	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/model/document/bulk"
	"github.com/varve-db/varve/model/document/extjson"
	"github.com/varve-db/varve/model/document/value"
)

// headerDocuments tells how many documents a collection had when its export began, for a display of progress.
const headerDocuments = "Varve-Documents"

func (c *call) export() error {
	p := c.request()
	q, options, format := p.query(), p.bulkOptions(), p.text("format")
	write := extjson.Append
	if p.flag("canonical") {
		write = extjson.AppendCanonical
	}
	if format != "csv" && (options.Fields != nil || options.Delimiter != 0 || options.Exact) {
		p.fail(badRequest("format", "fields, delimiter and exact belong to csv; JSON takes a projection"))
	}
	if p.err != nil {
		return p.err
	}
	q.SkipDamaged = true // headerDamaged says so
	// An empty file for a mistyped name would pass for a backup.
	collection, err := c.store.Describe(c.ctx, c.name)
	if err != nil {
		return err
	}
	if value.Len(q.Filter) == 0 && q.Skip+q.Limit == 0 {
		c.http.Response.Header.Set(headerDocuments, strconv.FormatInt(collection.Documents, 10))
	}
	l := layout{contentType: "application/x-ndjson", write: func(dst []byte, doc value.Value) []byte { return append(write(dst, doc), '\n') }}
	switch format {
	case "json":
		l = layout{contentType: "application/json", head: "[\n", between: ",\n", tail: "\n]\n", write: write}
	case "csv":
		if l, err = c.tableLayout(q, options); err != nil {
			return err
		}
	}
	cursor, err := c.open(q, c.streamPlaces)
	if err != nil {
		return err
	}
	progress, err := c.transfers.begin(transfer{Kind: "export", Collection: c.name, Started: c.options.Now()})
	if err != nil {
		cursor.Close()
		return err
	}
	return c.stream(cursor, l, progress)
}

// tableLayout reads the results once for their columns, unless the request names them.
func (c *call) tableLayout(q document.Query, o bulk.Options) (layout, error) {
	if o.Fields == nil {
		var err error
		if o.Fields, err = c.columns(q); err != nil {
			return layout{}, err
		}
	}
	table := bulk.NewTable(o.Fields, cmp.Or(o.Delimiter, ','), o.Exact)
	return layout{contentType: "text/csv; charset=utf-8", head: table.Header(), write: table.AppendRow}, nil
}

func (c *call) columns(q document.Query) ([]string, error) {
	cursor, err := c.open(q, c.streamPlaces)
	if err != nil {
		return nil, err
	}
	defer cursor.Close()
	var paths bulk.Paths
	for cursor.Next(c.ctx) {
		if err := paths.Add(cursor.Document()); err != nil {
			return nil, err
		}
	}
	return paths.List(), cursor.Err()
}
