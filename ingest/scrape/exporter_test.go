package scrape

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

const (
	kindText        = "text/plain; version=0.0.4"
	kindOpenMetrics = "application/openmetrics-text; version=1.0.0"
	kindProtobuf    = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
)

// answer is a response of a target. body is text in its encoding.
type answer struct {
	status                     int
	kind, encoding, text, body string
	stalls                     bool
}

// exporter draws configurations, and pages that mostly repeat their layout.
type exporter struct {
	r         *rand.Rand
	fixed     string // the settings that decide the instant of a scrape
	job       string // the last configuration, without its sample_limit
	packer    *gzip.Writer
	kind      string
	blocks    []string // of the page; § stands for a value, and ¶ for a timestamp
	catalog   []string
	oddValues []string
	count     int
	odd       string // a block of catalog
	oddUntil  int    // the count at which it leaves the page
	restless  bool   // Single lines change in every other scrape, and exemplars come and go.
	exploding int    // for how many more scrapes the page has a flood of new series

	// gather gives the pages in place of blocks, unless it is nil. They have about so many samples.
	gather  func(kind string) string
	samples int
}

// usualBlocks are pages' parts that parse in both text formats.
var usualBlocks = []string{
	"# HELP a_total Help \\\\ \\n.\n# TYPE a_total counter\na_total{p=\"1\"} §\na_total{p=\"2\"} §",
	"# TYPE c counter\nc_total §\nc_created 17", "# HELP c Late.", "# HELP c Other.", "# TYPE c gauge", "c_total §",
	"# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 2\nh_sum §\nh_count 2", "h_bucket{le=\"1\"} 1", "h_bucket{le=\"1.0\"} 1",
	"# TYPE s summary\ns{quantile=\"1\"} §\ns_sum §\ns_count §", "# TYPE s_other gauge\nstranger §\ns_other §",
	"m §", "m1 §", "m{a=\"\"} §", "m{a=\"1\",b=\"2\"} §", "m{b=\"2\",a=\"1\"} §", "m{a=\"1\",b=\"2\",} §",
	"stamped § ¶", "stamped{p=\"1\"} § ¶", "stamped{p=\"2\"} § ¶", "m § ¶", "up §", "scrape_series_added §",
	"own{job=\"x\",exported_job=\"y\",zone=\"z\"} §", "own{instance=\"\"} §", "# TYPE dropped gauge\ndropped §", "dropped{p=\"1\"} §",
	"# HELP renamed Kept.\nrenamed §", "{\"utf.8\",\"l.1\"=\"é \\\" }\"} §", "# HELP idle Nothing follows.",
}

// oddBlocks fail in some format or configuration.
var oddBlocks = []string{
	"", "# a comment §", "spaced  {a=\"1\"}\t§", "# UNIT u_seconds seconds\nu_seconds §", "# TYPE i info\ni_info 1", "# EOF",
	"# TYPE g gaugehistogram\ng_gsum §\ng_sum §", "x_total § # {t=\"1\"} 2", "x_total{p=\"1\"} § ¶ # {t=\"1\"} 2 ¶",
	"x_total{p=\"2\"} § # {t=\"" + strings.Repeat("t", 41) + "\"} 2", "long{v=\"" + strings.Repeat("v", 41) + "\"} §",
	"wide{a=\"1\",b=\"1\",c=\"1\",d=\"1\",e=\"1\"} §", "named{a_very_long_label_name=\"1\"} §", "twice{a=\"1\",a=\"2\"} §",
	"broken{a=\"", "nameless §", "split{a=\"\nm 1\n\"} §", "# HELP \"split\nm 1\n\" Name.", " ", " m §", "m 1 ", "\x00", "m {a=\"\"} §",
}

func newExporter(r *rand.Rand, lines, values string) *exporter {
	x := &exporter{r: r, kind: oneOf(r, kindText, kindText, kindText, kindOpenMetrics, kindOpenMetrics, kindProtobuf), catalog: oddBlocks}
	x.packer = gzip.NewWriter(nil)
	x.oddValues = []string{"NaN", "+Inf", "-0", "1e-320", "18446744073709551616", "0.1234567890123456789012", "x", "1 5", "1 # {t=\"2\"} 3"}
	if lines != "" {
		x.catalog = strings.Split(strings.ReplaceAll(lines, "\n", " §\n"), "\n")
		x.oddValues = strings.Split(values, ",")
	}
	x.fixed = x.settings(8, "convert_classic_histograms_to_nhcb: true", "always_scrape_classic_histograms: true") +
		x.settings(2, "scrape_native_histograms: true", "params: {module: [a, b]}")
	for _, i := range r.Perm(len(usualBlocks))[:3+r.IntN(6)] {
		x.blocks = append(x.blocks, usualBlocks[i])
	}
	x.restless = r.IntN(2) == 0
	return x
}

// changeLine adds, removes, replaces, repeats or moves one line of the page.
func (x *exporter) changeLine() {
	r := x.r
	lines := strings.Split(strings.Join(x.blocks, "\n"), "\n")
	at := r.IntN(len(lines))
	old := lines[at]
	fresh := fmt.Sprintf(oneOf(r, `m{pod="%d"} §`, `a_total{p="%d"} §`, `h_bucket{le="%d"} 1`, `s{quantile="%d"} §`,
		`stamped{pod="%d"} § ¶`, `dropped{p="%d"} §`, `m%d §`), r.IntN(9))
	switch r.IntN(8) {
	case 0, 1:
		lines = slices.Insert(lines, at, fresh)
	case 2, 3:
		lines = slices.Delete(lines, at, at+1)
	case 4, 5:
		lines[at] = fresh
	case 6:
		lines = slices.Insert(lines, r.IntN(len(lines)+1), old)
	default:
		lines = slices.Delete(lines, at, at+1)
		lines = slices.Insert(lines, r.IntN(len(lines)+1), old)
	}
	x.blocks = lines
}

func oneOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// settings returns each line once in rarity times.
func (x *exporter) settings(rarity int, lines ...string) (text string) {
	for _, line := range lines {
		if x.r.IntN(rarity) == 0 {
			text += "  " + line + "\n"
		}
	}
	return text
}

// config returns a configuration. Half of them differ from the one before only in sample_limit.
func (x *exporter) config() string {
	limit := x.settings(4, fmt.Sprint("sample_limit: ", x.samples+6+x.r.IntN(20)))
	if x.job != "" && x.r.IntN(2) == 0 {
		return x.job + limit
	}
	targets := "t:1"
	if x.job != "" && x.r.IntN(10) == 0 {
		targets = ""
	}
	x.job = "scrape_configs:\n- job_name: j\n  static_configs: [{targets: [" + targets + "], labels: {zone: a, exported_zone: b}}]\n" + x.fixed +
		x.settings(3, "honor_labels: true", "honor_timestamps: false", "track_timestamps_staleness: true", "extra_scrape_metrics: true",
			"fallback_scrape_protocol: PrometheusText0.0.4", "enable_compression: false", "label_limit: 9", "label_name_length_limit: 20",
			"label_value_length_limit: 39", fmt.Sprint("native_histogram_bucket_limit: ", 1+x.r.IntN(5)),
			fmt.Sprint("native_histogram_min_bucket_factor: ", oneOf(x.r, 1.0, 1.001, 1.5, 4, 1e9)),
			`metric_relabel_configs: [{action: labeldrop, regex: p}, {source_labels: [__name__], regex: dropped, action: drop},
    {source_labels: [__name__], regex: nameless, target_label: __name__, replacement: ""},
    {source_labels: [__name__], regex: stranger|renamed, target_label: __name__, replacement: s_other}]`) +
		x.settings(12, "body_size_limit: 400B", "metric_name_validation_scheme: legacy",
			"scrape_protocols: [PrometheusProto, OpenMetricsText0.0.1, PrometheusText1.0.0]")
	return x.job + limit
}

// next returns the next answer. An odd block or an odd answer mostly passes soon.
func (x *exporter) next() answer {
	r := x.r
	x.count++
	for x.restless && r.IntN(2) == 0 {
		x.changeLine()
	}
	at := r.IntN(len(x.blocks) + 1)
	blocks, kind := x.blocks, x.kind
	switch r.IntN(60) {
	case 0, 1:
		x.blocks = slices.Insert(slices.Clone(blocks), at, oneOf(r, usualBlocks...))
	case 2, 3:
		x.blocks = slices.Delete(slices.Clone(blocks), at, min(at+1, len(blocks)))
	case 4:
		x.blocks = slices.Concat(blocks[at:], blocks[:at])
	case 5, 6:
		x.odd = oneOf(r, x.catalog...)
		x.oddUntil = x.count + oneOf(r, 1, 1, 4)
	case 7:
		kind = oneOf(r, kindText, kindOpenMetrics, kindProtobuf, "application/openmetrics-text; version=2.0.0", "text/html", "")
	case 8:
		if r.IntN(12) == 0 {
			x.exploding = 3
		}
	}
	if x.count < x.oddUntil {
		blocks = slices.Insert(slices.Clone(blocks), x.oddUntil%(len(blocks)+1), x.odd)
	}
	a := answer{status: http.StatusOK, kind: kind}
	switch {
	case x.gather != nil:
		a.text = x.gather(kind)
	case kind == kindProtobuf:
		a.text = x.protobuf()
	default:
		a.text = x.text(blocks, strings.Contains(kind, "openmetrics"))
	}
	switch r.IntN(80) {
	case 0:
		a.status = http.StatusServiceUnavailable
	case 1:
		a.text = ""
	case 2:
		a.text = a.text[:r.IntN(len(a.text)+1)]
	case 3:
		a.text = strings.TrimSuffix(a.text, "\n")
	case 4:
		a.stalls = true
	}
	x.encode(&a)
	return a
}

func (x *exporter) encode(a *answer) {
	a.body = a.text
	if x.r.IntN(4) > 0 {
		return
	}
	var packed bytes.Buffer
	x.packer.Reset(&packed)
	_, _ = x.packer.Write([]byte(a.text)) // a buffer takes everything
	x.packer.Close()
	a.encoding, a.body = "gzip", packed.String()
	switch x.r.IntN(40) {
	case 0:
		a.body = a.body[:x.r.IntN(len(a.body))]
	case 1:
		a.body += a.body
	case 2:
		a.encoding = "zstd"
	}
}

func (x *exporter) text(blocks []string, openMetrics bool) string {
	var page strings.Builder
	if x.exploding > 0 {
		x.exploding--
		for i := range 400 {
			fmt.Fprintf(&page, "flood{i=\"%d-%d\"} 1\n", x.count, i)
		}
		page.WriteString("broken{\n")
	}
	for _, block := range blocks {
		for _, c := range block {
			switch c {
			case '§':
				page.WriteString(x.value())
			case '¶':
				page.WriteString(x.timestamp(openMetrics))
			default:
				page.WriteRune(c)
			}
		}
		if openMetrics && x.restless && strings.ContainsAny(block, "§¶") && x.r.IntN(4) == 0 {
			page.WriteString(x.exemplar())
		}
		page.WriteByte('\n')
	}
	if openMetrics {
		page.WriteString("# EOF\n")
	}
	return page.String()
}

func (x *exporter) exemplar() string {
	pairs := oneOf(x.r, `t="1"`, `trace_id="a",Span_0="} # {"`, `t=""`, `t="1",t="2"`, `t="`+strings.Repeat("t", 41)+`"`)
	if x.r.IntN(12) == 0 {
		pairs = oneOf(x.r, ``, `t="1",`, `t="\"`, `t="\""`, `"t.1"="é"`, "t=\"\xff\"", "t=\"\x00\"", `0="1"`, `="1"`, `t:="1"`, `t="1" u="2"`, `t"`)
	}
	return exemplarMark + pairs + "} " + x.value() + oneOf(x.r, "", " "+x.timestamp(true))
}

func (x *exporter) value() string {
	if x.r.IntN(90) == 0 {
		return oneOf(x.r, x.oddValues...)
	}
	return fmt.Sprint(oneOf(x.r, float64(x.r.IntN(12)), -float64(x.count), x.r.Float64(), float64(x.r.Uint32())*1024))
}

func (x *exporter) timestamp(inSeconds bool) string {
	at := time.Now()
	if x.r.IntN(12) == 0 {
		at = at.Add(oneOf(x.r, -duelInterval, -3*duelInterval, duelInterval/2, time.Hour))
	}
	if inSeconds {
		return fmt.Sprintf("%.4f", float64(at.UnixMicro())/1e6)
	}
	return fmt.Sprint(at.UnixMilli())
}

// protobuf returns counters and histograms that are both classic and native, some of which come and go.
func (x *exporter) protobuf() string {
	created := timestamppb.New(time.Now().Truncate(time.Hour))
	exemplar := func() *dto.Exemplar {
		return &dto.Exemplar{
			Label: []*dto.LabelPair{{Name: proto.String("t"), Value: proto.String(fmt.Sprint(x.count))}}, Value: proto.Float64(x.r.Float64()),
			Timestamp: oneOf(x.r, nil, created, timestamppb.Now()),
		}
	}
	counters := &dto.MetricFamily{Name: proto.String("a_total"), Help: proto.String("Help."), Type: dto.MetricType_COUNTER.Enum()}
	histograms := &dto.MetricFamily{Name: proto.String("h_seconds"), Unit: proto.String("seconds"), Type: dto.MetricType_HISTOGRAM.Enum()}
	for i := range 1 + x.count/7%3 {
		labels := []*dto.LabelPair{{Name: proto.String("p"), Value: proto.String(fmt.Sprint(i))}}
		counters.Metric = append(counters.Metric, &dto.Metric{
			Label: labels, Counter: &dto.Counter{Value: proto.Float64(oneOf(x.r, 1, 2, staleNaN)), CreatedTimestamp: created, Exemplar: exemplar()},
		})
		h := &dto.Histogram{
			SampleSum: proto.Float64(9), Schema: proto.Int32(int32(x.r.IntN(9))), CreatedTimestamp: created,
			Bucket:       []*dto.Bucket{{UpperBound: proto.Float64(1), CumulativeCount: proto.Uint64(2), Exemplar: exemplar()}},
			PositiveSpan: []*dto.BucketSpan{{Offset: proto.Int32(-1), Length: proto.Uint32(4)}}, Exemplars: []*dto.Exemplar{exemplar(), exemplar()},
		}
		if x.r.IntN(3) == 0 {
			h.SampleCountFloat, h.PositiveCount = proto.Float64(4.5), []float64{1, 1, 1, 1.5}
		} else {
			h.SampleCount, h.PositiveDelta = proto.Uint64(4+uint64(x.r.IntN(40)/39)), []int64{1, 0, 0, 0}
		}
		histograms.Metric = append(histograms.Metric, &dto.Metric{Label: labels, Histogram: h})
	}
	var page strings.Builder
	for _, family := range []*dto.MetricFamily{counters, histograms} {
		_, _ = protodelim.MarshalTo(&page, family) // a builder takes everything
	}
	return page.String()
}
