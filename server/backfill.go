package server

import (
	"bytes"
	"context"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/auth"
)

// unlessOfRules relabels all requests except backfills, because the results of running rules are not relabelled either.
type unlessOfRules struct {
	relabeler *relabel.Relabeler
	direct    appender
}

// Append implements ingest.Appender. Any sender can claim to be a backfill, so only an admin gets past the operator's rules.
func (u unlessOfRules) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	q, ok := ctx.(*fasthttp.RequestCtx)
	if !ok || !u.relabeler.HasRules() || string(q.Request.Header.Peek(remotewrite.HeaderImport)) != "rules" {
		return u.relabeler.Append(ctx, id, b)
	}
	if c := callerOf(ctx); c == nil || !c.identity.May(auth.Admin) {
		for row := range b.Rows {
			if stored, _ := u.relabeler.Stored(b.Labels(row)); !bytes.Equal(stored, b.Labels(row)) {
				return series.Outcome{}, fmt.Errorf("%w: write_relabel_configs would drop or change %s, "+
					"and storing it as it is needs the scope admin", ingest.ErrDenied, b.Labels(row))
			}
		}
	}
	return u.direct.Append(ctx, id, b)
}
