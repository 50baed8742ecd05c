package otlp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
)

// sender exports one metric. Its value is level, and rises by 1 a second.
type sender struct {
	attributes, scope string
	start, level      int // The start is in seconds.
}

const (
	storyEpoch   = 1_700_000_000
	counterData  = `"sum":{"isMonotonic":true,"aggregationTemporality":2,"dataPoints":[{TIMES,"asDouble":VALUE}]}`
	gaugeData    = `"gauge":{"dataPoints":[{TIMES,"asDouble":VALUE}]}`
	explicitData = `"histogram":{"aggregationTemporality":2,"dataPoints":[{TIMES,"count":VALUE,"sum":1}]}`
	nativeData   = `"exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[{TIMES,"count":VALUE,"zeroCount":VALUE}]}`
	deltaData    = `"sum":{"isMonotonic":true,"aggregationTemporality":1,"dataPoints":[{TIMES,"asDouble":VALUE}]}`
	staleData    = `"gauge":{"dataPoints":[{TIMES,"flags":1}]}`
	// bothData is a counter and a gauge.
	bothData = counterData + `},{"name":"g",` + gaugeData
)

// tell sends a story, in which each word is a sender's letter and a second. It returns the first report with its word.
func tell(t *testing.T, o Options, data string, senders []sender, story string) (word string, first Mixture) {
	t.Helper()
	shared := new(Writers)
	o.Deltas = NewDeltas(DeltaOptions{})
	for export := range strings.FieldsSeq(story) {
		s := senders[export[0]-'a']
		second, err := strconv.Atoi(export[1:])
		if err != nil {
			t.Fatal(err)
		}
		times := fmt.Sprintf(`"startTimeUnixNano":%d000000000,"timeUnixNano":%d000000000`, storyEpoch+s.start, storyEpoch+second)
		metric := `{"name":"m",` + strings.NewReplacer("TIMES", times, "VALUE", fmt.Sprint(s.level+second)).Replace(data) + `}`
		d := NewDecoder(o)
		d.Watch(shared, "", func(_ series.Labels, m Mixture) {
			if word == "" {
				word, first = export, m
			}
		})
		body := protobufOf(t, []byte(`{"resourceMetrics":[`+resourceJSON(s.attributes, s.scope, metric)+`]}`))
		if err := d.Decode(new(series.Batch), body); err != nil {
			t.Fatal(err)
		}
	}
	return word, first
}

// turns returns the exports of two senders that take turns, each every 10 seconds.
func turns(from, to int) (story string) {
	for second := from; second < to; second += 10 {
		story += fmt.Sprintf(" a%d b%d ", second, second+5)
	}
	return story
}

func TestMixedResourcesNeedProof(t *testing.T) {
	const day = 86400
	hosts := []sender{
		{"host.name=a", "", -day, 9000}, {"host.name=b", "", -day, 5000}, {"host.name=c", "", -day, 70}, {"host.name=d", "", -day, 10},
	}
	replicas := []sender{{"service.name=s process.pid=1", "", -20, 9000}, {"service.name=s process.pid=2", "", -10, 10}}
	nameless := []sender{{"", "", -20, 10}, {"", "", -10, 9000}}
	collectors := []sender{{"gateway=a", "", -day, 100}, {"gateway=b", "", -2 * day, 100}}
	scrapers := []sender{{"service.instance.id=i gateway=a", "", -day, 100}, {"service.instance.id=i gateway=b", "", -day, 100}}
	for name, c := range map[string]struct {
		data    string
		senders []sender
		story   string
		want    string // the export that is reported first
	}{
		"one millisecond":            {gaugeData, hosts, "a0 b0", "b0"},
		"tables of one instance":     {gaugeData, []sender{scrapers[0], {"service.instance.id=i table=t", "", 0, 5}}, "a0 b0", "b0"},
		"gauges of two hosts":        {gaugeData, hosts, turns(0, 60), "a30"},
		"gauges of four hosts":       {gaugeData, hosts, "a0 b10 c20 d30 a60", "a60"},
		"counters of two hosts":      {counterData, hosts, "a0 b30 a60", "a60"},
		"requests with many times":   {gaugeData, hosts, "a0 a10 a20 b5 b15 b25 a30 a40 a50", "a50"},
		"a host joins":               {gaugeData, hosts, "a0 a10 " + turns(20, 100), "a70"},
		"a host joins after another": {gaugeData, hosts, "c0 c10 a20 a30 a40 a50 a60 " + turns(70, 200), "a120"},
		"replicas":                   {counterData, replicas, turns(0, 60), "a30"},
		"explicit histograms":        {explicitData, replicas, turns(0, 60), "a30"},
		"exponential histograms":     {nativeData, replicas, turns(0, 60), "a30"},
		"equal resources":            {counterData, nameless, turns(0, 60), "a30"},

		"restarts":                  {bothData, hosts, "a0 a10 b20 b30 c40 d50 d60 d70 d80", ""},
		"retries":                   {gaugeData, replicas, "a0 a0 b5 a10 b5 a10 b5 a10 b15 a20 b15 a20 b25 b35", ""},
		"a replayed queue":          {counterData, replicas, "b100 a60 b110 a70 b120 a80 b130 a90 b140", ""},
		"all sent twice":            {counterData, replicas, "a0 a10 a20 b30 b40 b50 a0 a10 a20 b30 b40 b50 b60 b70", ""},
		"a rolling update":          {counterData, replicas, "a0 a10 " + turns(20, 60) + "a60 a62 b65 b75 b85 b95 b105", ""},
		"a slow rolling update":     {gaugeData, replicas, "a0 a60 b90 a120 b150 a160 b210 b270 b330", ""},
		"two collectors":            {bothData, collectors, turns(0, 300), ""},
		"two scrapers of gauges":    {gaugeData, scrapers, turns(0, 300), ""},
		"two scrapers at one time":  {counterData, scrapers, "a0 b0 a10 b10 a20 b20 a30 b30 a40 b40", ""},
		"a standby":                 {counterData, collectors, "a0 a10 b15 a20 a30", ""},
		"stale markers":             {staleData, hosts, "a0 b0", ""},
		"deltas, which may add up":  {deltaData, replicas, turns(0, 60) + "a60 b60", ""},
		"a reset that both can see": {counterData, slices.Concat(collectors, restarted(collectors, 42)), turns(0, 40) + "a40 d45 c50 d55 c60 d65 c70", ""},
	} {
		if got, _ := tell(t, Options{}, c.data, c.senders, c.story); got != c.want {
			t.Errorf("%s: reported at %q, want %q", name, got, c.want)
		}
	}
	if got, _ := tell(t, Options{SeparateResources: true}, bothData, hosts, "a0 b0 "+turns(10, 100)); got != "" {
		t.Errorf("with the setting: reported at %s", got)
	}
}

// restarted returns senders whose counter was 0 at that second.
func restarted(all []sender, second int) []sender {
	all = slices.Clone(all)
	for i := range all {
		all[i].level = -second
	}
	return all
}

func TestAMixtureNamesItsRemedy(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		a, b    sender
		remedy  string
	}{
		"hosts": {a: sender{attributes: "host.name=h"}, remedy: "Set otlp.separate-resources"},
		"containers": {
			options: Options{SeparateResources: true}, a: sender{attributes: "container.id=1"}, b: sender{attributes: "container.id=2"},
			remedy: "attributes that are no labels",
		},
		"scopes":          {a: sender{scope: "one"}, b: sender{scope: "two"}, remedy: "otlp.promote-scope"},
		"equal resources": {b: sender{start: -1}, remedy: "The resources are equal. Give each sender its own service.instance.id"},
	} {
		c.a.level = 100
		_, got := tell(t, c.options, counterData, []sender{c.a, c.b}, "a9 b9")
		if got.Metric != "m_total" || !strings.Contains(got.Remedy, c.remedy) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// Other series have taken all slots, and tenants share no series.
func TestOneRequestShowsAMixtureOnABusyServer(t *testing.T) {
	shared, d, found := new(Writers), NewDecoder(Options{}), 0
	send := func(tenant string, resources ...string) {
		d.Watch(shared, tenant, func(series.Labels, Mixture) { found++ })
		if err := d.DecodeJSON(new(series.Batch), []byte(`{"resourceMetrics":[`+strings.Join(resources, ",")+`]}`)); err != nil {
			t.Fatal(err)
		}
	}
	gauge := func(attributes string, v int) string {
		return resourceJSON(attributes, "", fmt.Sprintf(`{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":1000000,"asInt":%d}]}}`, v))
	}
	for i := range shared.withoutInstance {
		shared.withoutInstance[i].series = 1
	}
	send("a", gauge("host.name=a", 1))
	send("b", gauge("host.name=b", 2))
	if found > 0 {
		t.Error("two tenants are mixed")
	}
	send("c", gauge("host.name=a", 1), gauge("host.name=b", 2))
	if found != 1 {
		t.Errorf("%d reports", found)
	}
}
