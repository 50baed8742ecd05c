//go:build e2e && linux

package size

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	days          = 6
	interval      = 5 * time.Minute
	samplesPerDay = int(24 * time.Hour / interval)
)

// firstDay lies so far back that all days have ended well before the test, even just after midnight.
var firstDay = time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -days-1)

func day(n int) time.Time { return firstDay.AddDate(0, 0, n) }

// counters writes some counters of the days [from, to) in OpenMetrics. Every other one has env="prd".
func counters(t *testing.T, name string, count, from, to int) (path string) {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(name))), 1))
	var text strings.Builder
	for i := range count {
		value := 0
		for at := day(from); at.Before(day(to)); at = at.Add(interval) {
			value += random.IntN(1 << 12)
			fmt.Fprintf(&text, "%s{env=%q,host=\"h%d\"} %d %d\n", name, []string{"prd", "dev"}[i%2], i/2, value, at.Unix())
		}
	}
	return processtest.File(t, text.String()+"# EOF\n")
}

// prometheusDirectory has promtool turn a file into blocks.
func prometheusDirectory(t *testing.T, file string) string {
	dir := t.TempDir()
	create := processtest.Command(t.Context(), program(t, "promtool"),
		"tsdb", "create-blocks-from", "--max-block-duration=54h", "openmetrics", file, dir)
	if output, err := create.CombinedOutput(); err != nil {
		t.Fatalf("promtool: %v\n%s", err, output)
	}
	return dir
}

func program(t *testing.T, names ...string) string {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("%s is not installed", names[0])
	return ""
}

// daily returns the sum of a function such as count_over_time for each day.
func (s *server) daily(function, selector string, headers ...string) (all []string) {
	for n := range days {
		all = append(all, s.value(fmt.Sprintf("sum(%s(%s[1d]))", function, selector), day(n+1).Add(-time.Millisecond), headers...))
	}
	return all
}
