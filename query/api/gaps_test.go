package api

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
)

func withGaps(deps Deps, gaps ...gap.Gap) Deps {
	deps.Gaps = Gaps{Board: gap.NewBoard(), Tenants: func(*fasthttp.RequestCtx) string { return "a" }}
	deps.Gaps.Board.Set(gaps)
	return deps
}

// named is what an answer says of gaps.
type named struct {
	status          int
	header, trailer string
	body            string
	Warnings, Infos []string
	err             error
}

func getNamed(t *testing.T, s *server, path string) (n named) {
	t.Helper()
	reply, err := s.Get(s.base + path)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(reply.Body)
	n = named{status: reply.StatusCode, body: string(body), err: errors.Join(err, reply.Body.Close())}
	n.header, n.trailer = reply.Header.Get(gap.Header), reply.Trailer.Get(gap.Header)
	_ = json.Unmarshal(body, &n) // Not each body is JSON.
	return n
}

func TestEachReadNamesTheGapsThatItMeets(t *testing.T) {
	for _, state := range []gap.State{gap.Away, gap.Lost} {
		g := gap.Gap{ID: "1", Tenant: "a", Cause: gap.Cut, State: state, Min: 400_000, Max: gap.Open, Names: []string{"m"}}
		others := []gap.Gap{{ID: "2", Tenant: "b", Max: gap.Open}, gap.OfShard(2)}
		s := serve(t, withGaps(depsOfTestStorage(t), append(others, g)...), Options{}, false)
		for path, meets := range map[string]bool{
			"query?query=m": true, "query?query=up": false, "query?query=m+offset+1h": false, "query?query=m&time=399": false,
			"query_range?query=m&start=0&end=400&step=10": true, "query_why?query=m": true, "query_explain?query=m": true,
			"query_changes?query=up&start=500": true, "query_exemplars?query=m": true, "series?match[]=up&match[]=m": true,
			"series?match[]=up": false, "labels?": true, "labels?end=399": false, "label/job/values?": true, "format_query?query=m": false,
			"export?match[]=m": true, "export?match[]=up": false, "/federate?match[]=m": true, "/federate?match[]=up": false,
		} {
			if path[0] != '/' {
				path = "/api/v1/" + path
			}
			got := getNamed(t, s, path)
			if want := map[bool]string{true: gap.Format([]gap.Gap{g})}[meets]; got.status != http.StatusOK || got.header != want {
				t.Errorf("%s: got %+v, want %q", path, got, want)
			}
			notices := map[gap.State][]string{gap.Away: got.Warnings, gap.Lost: got.Infos}[state]
			if strings.HasPrefix(got.body, `{"status"`) && slices.Contains(notices, g.Notice().Error()) != meets ||
				strings.HasPrefix(path, "/federate") && strings.Contains(got.body, metricIncomplete) != (meets && g.Pending()) {
				t.Errorf("%s, %s: got %s", path, state, got.body)
			}
			if got := getNamed(t, s, path+"&gaps=deny"); meets != (got.status == http.StatusUnprocessableEntity) {
				t.Errorf("%s with gaps=deny: got %+v", path, got)
			}
		}
		if got := getNamed(t, s, "/api/v1/export?match[]=m&deny_partial_response=1"); got.status != http.StatusOK {
			t.Errorf("deny_partial_response has a new cause: %+v", got)
		}
		if got := getNamed(t, s, "/api/v1/query?query=1&gaps=no"); got.status != http.StatusBadRequest {
			t.Errorf("gaps=no: %+v", got)
		}
	}
}

func TestAGapThatOpensAndClosesDuringAQueryIsNamed(t *testing.T) {
	deps := withGaps(depsOf(nil))
	deps.Queryable = storage.QueryableFunc(func(int64, int64) (storage.Querier, error) {
		deps.Gaps.Board.Set([]gap.Gap{{ID: "1", State: gap.Filling, Max: gap.Open}})
		deps.Gaps.Board.Set(nil)
		return storage.NoopQuerier(), nil
	})
	if got := getNamed(t, serve(t, deps, Options{}, false), "/api/v1/query?query=m"); len(got.Warnings) != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestAGapAfterTheFirstByteIsInTheTrailer(t *testing.T) {
	from := storage.QueryableFunc(func(_, _ int64) (storage.Querier, error) { return &damagedSet{n: 200}, nil })
	for _, known := range [][]gap.Gap{nil, {{ID: "1", Cause: gap.Cut, State: gap.Away, Max: gap.Open}}} {
		s := serve(t, withGaps(depsOf(from), known...), Options{}, false)
		got := getNamed(t, s, "/api/v1/export?match[]=g")
		if got.header != gap.Format(known) || !strings.Contains(got.trailer, "cause=damage") || !strings.Contains(got.trailer, got.header) {
			t.Errorf("header %q, trailer %q", got.header, got.trailer)
		}
		if got := getNamed(t, s, "/api/v1/export?match[]=g&gaps=deny"); got.err == nil && got.status == http.StatusOK {
			t.Error("gaps=deny has let the export end well")
		}
	}
}

func TestAReadWithoutGapsAllocatesNothingForThem(t *testing.T) {
	c := &call{api: New(withGaps(depsOf(nil)), Options{}), http: new(fasthttp.RequestCtx)}
	c.params = readParams(c.http, 1)
	lacks := &missing{call: c}
	n := testing.AllocsPerRun(10, func() {
		c.reading = c.api.deps.Gaps.begin(c.http)
		c.readsSeries(timeMin, timeMax, nil)
		if warnings, err := c.nameGaps(nil); len(warnings) > 0 || err != nil || lacks.pending() {
			t.Error(warnings, err)
		}
	})
	if n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAQuietGapIsAnInfo(t *testing.T) {
	s := serve(t, withGaps(depsOfTestStorage(t), gap.Gap{ID: "1", Quiet: true, Max: gap.Open}), Options{}, false)
	if got := getNamed(t, s, "/api/v1/query?query=m"); len(got.Infos) != 1 || len(got.Warnings) > 0 || got.header == "" {
		t.Errorf("a query: %+v", got)
	}
	if got := getNamed(t, s, "/federate?match[]=m"); got.header == "" || !strings.Contains(got.body, metricIncomplete) {
		t.Errorf("federation: %+v", got)
	}
	for said, want := range map[string]int{"allow": http.StatusOK, "deny": http.StatusUnprocessableEntity} {
		if got := getNamed(t, s, "/api/v1/query?query=m&gaps="+said); got.status != want {
			t.Errorf("gaps=%s: %+v", said, got)
		}
	}
}
