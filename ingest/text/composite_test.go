//test:unraced
package text

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestOpenMetrics2(t *testing.T) {
	cases := []struct{ name, body, want string }{
		{"a suffix has no meaning", "# TYPE foo counter\n# UNIT foo seconds\nfoo 17 100 st@50.5\nfoo_created 5\nfoo_total 1 st@2\n",
			"foo is \"counter\" unit \"seconds\" help \"\"\n" +
				"{__name__=\"foo\"} 100000:17 since 50500\n{__name__=\"foo_created\"} 1700000000000:5\n{__name__=\"foo_total\"} 1700000000000:1 since 2000\n"},
		{"classic histogram", "# TYPE h histogram\nh{a=\"b\"} {count:17,sum:3.5,bucket:[0.5:8,1:11,+Inf:17]} 100 st@50 # {t=\"x\"} 0.7 99 # {} 0.5 98 # {t=\"y\"} NaN 97\n",
			`h is "histogram" unit "" help ""
{__name__="h_count", a="b"} 100000:17 since 50000
{__name__="h_sum", a="b"} 100000:3.5 since 50000
{__name__="h_bucket", a="b", le="0.5"} 100000:8 since 50000 exemplar {} 98000:0.5
{__name__="h_bucket", a="b", le="1.0"} 100000:11 since 50000 exemplar {t="x"} 99000:0.7
{__name__="h_bucket", a="b", le="+Inf"} 100000:17 since 50000 exemplar {t="y"} 97000:NaN
`},
		{"both kinds of buckets", "# TYPE h histogram\nh {count:3,sum:6,schema:0,zero_threshold:0.001,zero_count:0,positive_spans:[0:2],positive_buckets:[1,2],bucket:[1:1,+Inf:3]} st@50 # {} 2 98\n",
			`h is "histogram" unit "" help ""
{__name__="h"} 1700000000000:int {count:3, sum:6, (0.5,1]:1, (1,2]:2} since 50000 exemplar {} 98000:2
{__name__="h_count"} 1700000000000:3 since 50000
{__name__="h_sum"} 1700000000000:6 since 50000
{__name__="h_bucket", le="1.0"} 1700000000000:1 since 50000
{__name__="h_bucket", le="+Inf"} 1700000000000:3 since 50000 exemplar {} 98000:2
`},
		{"gauge histograms", "# TYPE g gaugehistogram\ng {gcount:0.5,gsum:2,schema:0,zero_threshold:0,zero_count:0,negative_spans:[1:1],negative_buckets:[0.5]}\ng{a=\"b\"} {gcount:4,gsum:-2,bucket:[+Inf:4]}\n",
			`g is "gaugehistogram" unit "" help ""
{__name__="g"} 1700000000000:float gauge {count:0.5, sum:2, [-2,-1):0.5}
{__name__="g_gcount", a="b"} 1700000000000:4
{__name__="g_gsum", a="b"} 1700000000000:-2
{__name__="g_bucket", a="b", le="+Inf"} 1700000000000:4
`},
		{"summary", "# TYPE s summary\ns {count:17,sum:3.5,quantile:[0.5:1,1:NaN]} # {t=\"x\"} 0.7 99\ns{a=\"b\"} {quantile:[]}\ns{quantile=\"1\"} 5\n",
			`s is "summary" unit "" help ""
{__name__="s_count"} 1700000000000:17 exemplar {t="x"} 99000:0.7
{__name__="s_sum"} 1700000000000:3.5
{__name__="s", quantile="0.5"} 1700000000000:1
{__name__="s", quantile="1.0"} 1700000000000:NaN
{__name__="s", quantile="1.0"} 1700000000000:5
`},
		{"no type, a name in quotes, counts beyond 2^53", "{\"h.x\",a=\"b\"} {count:9007199254740993,sum:1,schema:0,zero_threshold:0,zero_count:9007199254740993}\n",
			"{__name__=\"h.x\", a=\"b\"} 1700000000000:int {count:9.007199254740992e+15, sum:1, [-0,0]:9.007199254740992e+15}\n"},
	}
	for _, c := range cases {
		got, err := decode(t, Options{OpenMetrics: true, Version2: true, Timestamp: now}, c.body)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

// TestVersion2InVersion1 has what senders write that announce the older version.
func TestVersion2InVersion1(t *testing.T) {
	body := "# TYPE c_total counter\nc_total 1 st@7\nc_total{a=\"b\"} 2\n# TYPE h histogram\nh_count{a=\"b\"} 1\nh {count:1,sum:2,bucket:[+Inf:1]} st@5\n# TYPE d counter\nd_total 3\nd_created 9\n"
	want := `c_total is "counter" unit "" help ""
h is "histogram" unit "" help ""
d is "counter" unit "" help ""
{__name__="c_total"} 1700000000000:1 since 7000
{__name__="c_total", a="b"} 1700000000000:2
{__name__="h_count", a="b"} 1700000000000:1
{__name__="h_count"} 1700000000000:1 since 5000
{__name__="h_sum"} 1700000000000:2 since 5000
{__name__="h_bucket", le="+Inf"} 1700000000000:1 since 5000
{__name__="d_total"} 1700000000000:3 since 9000
`
	if got, err := decode(t, Options{OpenMetrics: true, Timestamp: now}, body); err != nil || got != want {
		t.Errorf("%v\n%s\nwant\n%s", err, got, want)
	}
}

func TestBadCompositeValues(t *testing.T) {
	const native = "count:3,sum:6,schema:0,zero_threshold:0,zero_count:0"
	for _, c := range []struct{ kind, value, want string }{
		{"", "{count:1", "want the value of count"},
		{"", "{count:1,sum:2}", "either buckets or quantiles"},
		{"", "{count:1,sum:2,}", "want a field"},
		{"", "{count:1,size:2}", "want a field"},
		{"", "{count:1,count:1}", "count occurs twice"},
		{"", "{count:1,sum:2,bucket:[+Inf:1}", "want the value of bucket"},
		{"", "{count:1,sum:2,bucket:[+Inf:1]", "want the value of bucket"},
		{"", "{count:1,sum:2,bucket:[+Inf:1];", "want a comma or a brace"},
		{"", "{count:1,sum:2,bucket:[1:1]}", "the last bucket is not +Inf"},
		{"", "{count:1,sum:2,bucket:[]}", "the last bucket is not +Inf"},
		{"", "{count:1,sum:2,bucket:[2:1,1:1,+Inf:1]}", "not above the one before"},
		{"", "{count:1,sum:2,bucket:[2]}", "\"2\" is no bucket"},
		{"", "{count:1,bucket:[+Inf:1]}", "needs its count and its sum"},
		{"", "{count:x,sum:1,bucket:[+Inf:1]}", "count is \"x\""},
		{"", "{gcount:1,sum:1,bucket:[+Inf:1]}", "belong together"},
		{"", "{count:1,sum:1,bucket:[+Inf:1]} x", "no time"},
		{"counter", "{count:1,sum:1,bucket:[+Inf:1]}", "TYPE says counter"},
		{"histogram", "{count:1,sum:1,quantile:[1:1]}", "TYPE says histogram"},
		{"histogram", "{" + strings.Replace(native, "schema:0", "schema:9", 1) + "}", "schema is \"9\""},
		{"histogram", "{count:1,sum:1,schema:0,bucket:[+Inf:1]}", "needs zero_threshold"},
		{"histogram", "{" + native + ",positive_spans:[0:1],positive_buckets:[1,2]}", "span"},
		{"histogram", "{" + native + ",positive_spans:[0],positive_buckets:[3]}", "positive_spans has \"0\""},
		{"histogram", "{" + native + ",positive_spans:[0:1],positive_buckets:[2]}", "observations"},
		{"gaugehistogram", "{gcount:-3,gsum:6,schema:0,zero_threshold:0,zero_count:0}", "negative"},
	} {
		body := "h " + c.value
		if c.kind != "" {
			body = "# TYPE h " + c.kind + "\n" + body
		}
		got, err := decode(t, Options{OpenMetrics: true, Version2: true}, body+"\nnext 1 1")
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), c.want) || !strings.HasSuffix(got, "{__name__=\"next\"} 1000:1\n") || strings.Contains(got, "__=\"h") {
			t.Errorf("%s: %v, want %s\n%s", c.value, err, c.want, got)
		}
	}
}

// TestBucketsTimesLabels has a line that would take a thousand times its length.
func TestBucketsTimesLabels(t *testing.T) {
	var line strings.Builder
	line.WriteString("h{a=\"" + strings.Repeat("x", 60000) + "\"} {count:1,sum:1,bucket:[")
	for i := range 1000 {
		fmt.Fprintf(&line, "%d:1,", i)
	}
	line.WriteString("+Inf:1]}")
	if got, err := decode(t, Options{OpenMetrics: true, Version2: true}, line.String()); !errors.Is(err, ErrTooLarge) || got != "" {
		t.Errorf("%v, and %d bytes", err, len(got))
	}
}
