package api

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
)

// teamsAPI serves the teams a, b and c of the tenant a.
func teamsAPI(t *testing.T, gaps ...gap.Gap) *API {
	db := promqltest.LoadedStorage(t, "load 10m\n pay{team=\"a\"} 1 1\n pay{team=\"b\"} 2 2\n pay{team=\"c\"} 3 3\n"+
		" took_count{team=\"a\"} 1 1\n secret_count{team=\"a\"} 1 1\n secret{team=\"b\"} 1 1")
	deps := withGaps(depsOf(ordered{db}), gaps...)
	deps.Metadata = func(string, int, int) map[string][]series.Metadata {
		return map[string][]series.Metadata{"secret": {{Type: "gauge"}}, "took": {{Type: "summary"}}}
	}
	a := New(deps, Options{})
	t.Cleanup(a.Close)
	return a
}

// narrowed is a request with filters in some places.
type narrowed struct{ url, form, header, credentials string }

// send calls the handler without a server, which would refuse a long URL.
func (n narrowed) send(t *testing.T, a *API, path string) (code int, body string) {
	var rc fasthttp.RequestCtx
	rc.Init(new(fasthttp.Request), nil, nil)
	rc.Request.SetRequestURI("/api/v1/" + path + "?" + n.url)
	if n.form != "" {
		rc.Request.Header.SetMethod("POST")
		rc.Request.Header.SetContentType(formType)
		if strings.HasPrefix(n.form, "--x") {
			rc.Request.Header.SetContentType("multipart/form-data; boundary=x")
		}
		rc.Request.SetBodyString(n.form)
	}
	for line := range strings.Lines(n.header) {
		rc.Request.Header.Add(headerPolicy, strings.TrimSpace(line))
	}
	if n.credentials != "" {
		filter, err := restrict.Parse(n.credentials)
		if err != nil {
			t.Fatal(err)
		}
		rc.SetUserValue(restrict.Key{}, &restrict.Restriction{Filter: filter})
	}
	dispatch(a.Routes(), &rc)
	return rc.Response.StatusCode(), string(rc.Response.Body())
}

func TestARequestCanOnlyNarrow(t *testing.T) {
	const onlyA, onlyB, anyTeam = `extra_filters[]={team="a"}`, `extra_filters[]={team="b"}`, `extra_filters[]={team!=""}`
	a, many := teamsAPI(t), strings.Repeat("x=1&", 10_001)
	var wide string
	for i := range restrict.AlternativesMax + 1 {
		wide += fmt.Sprintf(`extra_filters={l%d="a"}&`, i)
	}
	for _, c := range []struct {
		narrowed
		want string
	}{
		{narrowed{url: "extra_label=&extra_filters[]="}, "abc"},
		{narrowed{url: "extra_filters[]={}"}, "abc!"},
		{narrowed{header: "\n"}, "abc!"},
		{narrowed{url: `extra_filters[]={k8s.ns="x"+or+k8s.pod.name+!~".%2B",team="b"}`}, "b"},
		{narrowed{url: `extra_filters[]={team=~"\"x.y=|a",team=~'x.y=|a',"k8s.ns"=""}`}, "a"},
		{narrowed{url: "extra_label=team=a"}, "a"},
		{narrowed{url: "%65xtra_label=team%3Da"}, "a"},
		{narrowed{url: "extra_label=team=a&extra_label=team=b"}, ""},
		{narrowed{url: "extra_label=team=.*"}, ""},
		{narrowed{url: "extra_label=team=a;x"}, ""},
		{narrowed{url: onlyA + "&" + onlyB}, "ab"},
		{narrowed{url: onlyA + "&extra_filters[]="}, "a"},
		{narrowed{url: `extra_filters%5B%5D={team="a"+or+team="c",or=""+OR+"team"="x+or+y"}`}, "ac"},
		{narrowed{url: `extra_filters=secret{team="b"+or+team="c"}`}, "b"},
		{narrowed{url: onlyA, form: anyTeam}, "a"},
		{narrowed{url: onlyA + `&extra_filters={team!=""}`}, "a"},
		{narrowed{url: many + onlyA}, "a"},
		{narrowed{form: many + onlyA}, "a"},
		{narrowed{form: "--x\r\nContent-Disposition: form-data; name=extra_label\r\n\r\nteam=b\r\n--x--\r\n"}, "b"},
		{narrowed{header: "a:%7Bteam%3D%22a%22%7D", url: anyTeam}, "a"},
		{narrowed{header: `a:{team="a"}, b:{team="b"}` + "\n" + `a:{team=~"c+"}`}, "ac"},
		{narrowed{header: `b:{team="b"}`}, "abc!"},
		{narrowed{credentials: `{team="a"}`, url: "extra_filters={}", header: "a:{}"}, "a"},
		{narrowed{credentials: `{team="a"}`, header: "b:{}"}, "a!"},
		{narrowed{credentials: `{team="a"}`, url: onlyB}, ""},
		{narrowed{url: "extra_label=team"}, "400"},
		{narrowed{url: "extra_label=team=%zz"}, "400"},
		{narrowed{url: "extra_label=team=" + strings.Repeat("a", filterBytesMax)}, "400"},
		{narrowed{url: `extra_filters={team="a"+or+}`}, "400"},
		{narrowed{url: `extra_filters={team=~"` + strings.Repeat("a{1000}", 200) + `"}`}, "400"},
		{narrowed{url: wide}, "400"},
		{narrowed{header: `{team="a"}`}, "400"},
		{narrowed{header: `a:`}, "400"},
	} {
		code, body := c.send(t, a, "label/team/values")
		var reply struct{ Data, Warnings []string }
		err := json.Unmarshal([]byte(body), &reply)
		got := strings.Join(reply.Data, "") + strings.Repeat("!", len(reply.Warnings))
		if code != fasthttp.StatusOK {
			got = fmt.Sprint(code)
		}
		if err != nil || got != c.want {
			t.Errorf("%.100q: got %.300s, want %q", c.narrowed, body, c.want)
		}
	}
}

func TestADeletionWithAnUnreadableFormIsRefused(t *testing.T) {
	a := teamsAPI(t)
	a.options.FormBytesMax = 5
	if code, body := (narrowed{url: "match[]=pay", form: "extra_label=team=a"}).send(t, a, "admin/tsdb/delete_series"); code != 400 {
		t.Error(code, body)
	}
}

func TestOpenRoutesObeyFiltersAndOthersWarn(t *testing.T) {
	a := teamsAPI(t)
	for _, r := range a.Routes() {
		c := &call{api: a, http: new(fasthttp.RequestCtx), params: new(params)}
		c.params.findFilters("extra_label=team=a", false)
		if err := c.narrow(endpoint(strings.TrimPrefix(r.Path, "/api/v1"))); err != nil || r.OpenToRestricted && c.narrowing.warnings != nil {
			t.Errorf("%s: %v %v", r.Path, err, c.narrowing.warnings)
		}
	}
	if code, body := (narrowed{url: "extra_label=x", header: "x"}).send(t, a, "rules"); code != 200 || strings.Count(body, "is ignored") != 2 {
		t.Error(code, body)
	}
}

func TestMetadataAndGapsNameNoHiddenSeries(t *testing.T) {
	ofB := gap.Matchers{labels.MustNewMatcher(labels.MatchEqual, "team", "b")}
	a := teamsAPI(t,
		gap.Gap{ID: "1", Cause: gap.Cut, Max: gap.Open, Text: "secret"}, gap.Gap{ID: "secret", Source: "b", Max: gap.Open, Matchers: ofB})
	for request, want := range map[string]string{"metadata?limit=1": "took", "query?query=pay": "(gap 1,", "query?query=pay&gaps=deny": "(gap 1,"} {
		path, parameters, _ := strings.Cut(request, "?")
		_, body := narrowed{url: parameters, credentials: `{team="a"}`}.send(t, a, path)
		if strings.Contains(body, "secret") || !strings.Contains(body, want) {
			t.Errorf("%s: %s", request, body)
		}
		if _, body := (narrowed{url: parameters}).send(t, a, path); !strings.Contains(body, `secret"`) && !strings.Contains(body, "secret (") {
			t.Errorf("%s without a filter: %s", request, body)
		}
	}
}

func TestAReadWithoutAFilterAllocatesNothingForIt(t *testing.T) {
	c := &call{api: teamsAPI(t), http: new(fasthttp.RequestCtx), params: new(params)}
	n := testing.AllocsPerRun(10, func() {
		c.params.findFilters("match%5B%5D=up%7B%7D&end=1", false)
		if err := c.narrow("series"); err != nil {
			t.Error(err)
		}
		c.from = c.api.deps.source(c.http).filtered(c.narrowing.filter)
	})
	if n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Whatever a client puts into the form and the header, the filter of the URL holds and reaches other shards.
func FuzzFilters(f *testing.F) {
	f.Add(`{team="b" or a="or"}`, `a:%7B%7D,b:up`, "a|b")
	f.Add(`m{a="1" or "m" or b=~"\xff"}`, ``, "a")
	f.Add(`{}`, `a:up`, "")
	a := New(Deps{Engine: query.New(query.Options{})}, Options{})
	f.Fuzz(func(t *testing.T, selector, header, tenants string) {
		c := &call{api: a, http: new(fasthttp.RequestCtx), params: new(params), reading: reading{tenants: tenants}}
		c.http.Request.Header.Set(headerPolicy, header)
		c.params.findFilters("extra_filters="+url.QueryEscape(selector)+"&"+selector, true)
		c.params.findFilters(`extra_filters={team="a"}`, false)
		if c.narrow("query") != nil {
			return
		}
		sent, err := restrict.Parse(c.narrowing.filter.Selectors()...)
		if err != nil || sent.Matches(labels.FromStrings("team", "b")) {
			t.Errorf("%s: %v", c.narrowing.filter, err)
		}
	})
}

func TestADeletionRefusesWhatWouldWidenIt(t *testing.T) {
	a := teamsAPI(t)
	for parameters, reason := range map[string]string{
		"from=1&to=2": "unknown parameter", "start=1&stop=2": "unknown parameter", "limit=1": "unknown parameter",
		"extra_labels=team=a": "unknown parameter", "extra-label=team=a": "unknown parameter", "end=1&end=2": "given twice",
		"start=&end=2": "start is empty", "start=1&end": "end is empty", "extra_label=": "extra_label is empty",
		"extra_filters[]=&extra_label=team=a": "extra_filters[] is empty", "extra_label=team=": "has no value",
		"start=20261220": "write 2026-12-20T00:00:00Z",
	} {
		for _, path := range []string{"admin/tsdb/delete_series", "admin/deletions/preview", "admin/archive/delete"} {
			for _, request := range []narrowed{{url: parameters, form: "match[]=pay"}, {form: "match[]=pay&" + parameters}} {
				if code, body := request.send(t, a, path); code != 400 || !strings.Contains(body, reason) {
					t.Errorf("%s, %q: %d %s", path, request, code, body)
				}
			}
		}
	}
	for body, unread := range map[string]bool{"": false, "{}": false, `{"start":1}`: true} {
		var h fasthttp.RequestHeader
		h.SetContentType("application/json")
		h.SetContentLength(len(body))
		if hasUnreadBody(&h) != unread {
			t.Errorf("the body %q counts as unread: %v", body, !unread)
		}
	}
}

func TestADeletionRefusesAFilterWithoutMatchers(t *testing.T) {
	a := teamsAPI(t)
	for n, refused := range map[narrowed]bool{
		{url: "extra_filters[]={}"}:                        true,
		{url: `extra_filters={team="a"}&extra_filters={}`}: true,
		{header: "\n"}:   true,
		{header: "a:{}"}: true,
		{url: "extra_filters[]={}&extra_label=team=a"}: true,
		{}: false,
	} {
		n.form = "match[]=pay"
		if code, body := n.send(t, a, "admin/tsdb/delete_series"); (code == 400) != refused || (code == 204) == refused {
			t.Errorf("%q: %d %s", n, code, body)
		}
	}
}

func TestOnlyDottedNamesGetQuotes(t *testing.T) {
	const rest = `="a.b=\"c.d=",e='f.g=',h=` + "`i.j=` # k.l='\n}"
	if got := quoteDotted("{k8s.ns" + rest); got != `{"k8s.ns"`+rest {
		t.Error(got)
	}
}
