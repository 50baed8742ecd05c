package catchup

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// Deleter returns a tenant's deleter whose deletions reach all regions that share the tenant.
func (s *Service) Deleter(tenant string, local api.Deleter) api.Deleter {
	return regionDeleter{local, s, tenant}
}

type regionDeleter struct {
	api.Deleter
	all    *Service
	tenant string
}

// Delete implements api.Deleter.
func (d regionDeleter) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Deleted, error) {
	return d.all.Delete(ctx, d.tenant, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt})
}

// ServeCopies begins or cancels the copy that a request names, and lists the copies of a tenant.
func (s *Service) ServeCopies(ctx context.Context, tenant string, r *fasthttp.Request) (_ []Copy, err error) {
	args := r.URI().QueryArgs()
	peer := string(args.Peek("from"))
	switch {
	case r.Header.IsDelete():
		err = s.Cancel(ctx, peer, tenant)
	case r.Header.IsPost():
		var h History
		if h, err = parseHistory(args); err == nil {
			err = s.Copy(ctx, peer, tenant, h)
		}
	}
	if err != nil {
		return nil, err
	}
	return s.Copies(ctx, tenant)
}

// parseHistory reads the arguments of a request for a copy.
func parseHistory(args *fasthttp.Args) (h History, err error) {
	for name, into := range map[string]*int64{"start": &h.Start, "end": &h.End} {
		text := string(args.Peek(name))
		if text == "" && name == "end" {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, text)
		if seconds, fault := strconv.ParseInt(text, 10, 40); fault == nil {
			at = time.Unix(seconds, 0)
		} else if err != nil {
			return h, fmt.Errorf("%w: %s is %q, and has to be Unix seconds or RFC 3339", ErrRefused, name, text)
		}
		*into = at.UnixMilli()
	}
	if args.Has("end") && h.End <= max(h.Start, 0) {
		return h, fmt.Errorf("%w: end has to lie after start, and after 1970", ErrRefused)
	}
	h.Name, h.Value, _ = strings.Cut(string(args.Peek("label")), "=")
	if args.Has("label") && (h.Name == "" || h.Value == "" || h.Name == series.MetricName || !utf8.Valid(args.Peek("label"))) {
		return h, fmt.Errorf("%w: label has to be like region=us", ErrRefused)
	}
	if args.Has("force") {
		if h.Force, err = strconv.ParseBool(string(args.Peek("force"))); err != nil {
			return h, fmt.Errorf("%w: force has to be true or false", ErrRefused)
		}
	}
	return h, nil
}
