package readable

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/terminal"
)

func TestValuesGetTheUnitOfTheirQuery(t *testing.T) {
	for _, c := range []struct {
		query string
		value float64
		want  string
	}{
		{"avail_bytes", 22746189824, "21.18 GiB"},
		{`{job="a"}`, -1536, "-1.5 KiB"},
		{"sum by (job) (rate(sent_bytes_total[5m]))", 2048, "2 KiB/s"},
		{"rate(requests_total[5m]) > 1", 1234.56, "1,235/s"},
		{"rate(cpu_seconds_total[5m])", 0.25, "0.25"},
		{"histogram_quantile(0.99, sum by (le) (rate(wait_seconds_bucket[5m])))", 0.0123456, "12.35 ms"},
		{"rate(wait_seconds_sum[5m]) / rate(wait_seconds_count[5m])", 300, "5 min"},
		{"wait_seconds_count", 1234567, "1,234,567"},
		{"1 - avail_bytes / size_bytes", 0.999999, "99.9999 %"},
		{"avail_bytes / size_bytes", 1, "100 %"},
		{"avail_bytes / 1024", 2048, "2,048"},
		{"avail_bytes * 8", 2048, "2,048"},
		{"avail_bytes > bool 5", 1, "1"},
		{"count(avail_bytes)", 2048, "2,048"},
		{"job:avail_bytes:rate5m", 2048, "2,048"},
		{"process_start_time_seconds", 1797795600.5, "1797795600.5"},
		{"time() - node_boot_time_seconds", 864000, "10 d"},
		{"request_time - upstream_time", 300, "300"},
		{"avail_bytes", math.Inf(1), "+Inf"},
		{"no (query", 1e-9, "1e-09"},
	} {
		if got := UnitOf(c.query, "other_bytes").Format(c.value); got != c.want {
			t.Errorf("%s: %v is %q, want %q", c.query, c.value, got, c.want)
		}
	}
}

func TestResultsFitTheirWidth(t *testing.T) {
	disk := func(device, mount string, value float64) terminal.Series {
		return terminal.Series{Points: []terminal.Point{{Value: value}}, Labels: map[string]string{
			"__name__": "avail_bytes", "job": "node", "device": device, "mount": mount,
		}}
	}
	two := []terminal.Series{disk("sda1", "/", 2048), disk("日本\x1b", "/var/lib/docker", 1)}
	for _, c := range []struct {
		series  []terminal.Series
		columns int
		want    string
	}{
		{two[:1], 80, "METRIC       DEVICE  JOB   MOUNT  VALUE\navail_bytes  sda1    node  /      2 KiB\n"},
		{two[:1], 30, "avail_bytes{device=\"sda1\",\njob=\"node\", mount=\"/\"}\nVALUE\n2 KiB\n"},
		{two, 80, `avail_bytes{job="node"}
DEVICE    MOUNT            VALUE
sda1      /                2 KiB
日本\x1b  /var/lib/docker    1 B
`},
		{two, 31, `avail_bytes{job="node"}
VALUE  LABELS
2 KiB  {device="sda1",
       mount="/"}
  1 B  {device="日本\x1b",
       mount="/var/lib/docker"}
`},
	} {
		var out strings.Builder
		r := Result{Answer: terminal.Answer{Kind: "vector", Series: c.series}, Query: "avail_bytes", Zone: time.UTC}
		if err := r.Write(&out, c.columns); err != nil || out.String() != c.want {
			t.Errorf("%d columns: %v\n%s\nwant\n%s", c.columns, err, out.String(), c.want)
		}
	}
}

func TestWrapLosesOnlySpaces(t *testing.T) {
	const text = "a bb 日本語のテキスト  averyveryverylongword e\u0301 x 日本 end"
	for columns := 2; columns < 70; columns++ {
		lines := Wrap(text, columns)
		for _, line := range lines {
			if Width(line) > columns {
				t.Errorf("%q is wider than %d", line, columns)
			}
		}
		if got := strings.ReplaceAll(strings.Join(lines, ""), " ", ""); got != strings.ReplaceAll(text, " ", "") {
			t.Errorf("%d columns: %q", columns, lines)
		}
	}
}

func TestAnAgeHasNoFraction(t *testing.T) {
	for seconds, want := range map[float64]string{80.1: "80 s", 3654: "60 min", 7620: "2 h", 300000: "3 d"} {
		if got := Age(seconds); got != want {
			t.Errorf("%v s: %s, want %s", seconds, got, want)
		}
	}
}
