package twin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// drawn are Varve's settings for one seed. None may change what is compared.
type drawn struct {
	nodes    int
	flags    []string
	sections string // of its file
	// windows says that downsampling is on, expiry that a policy keeps expiringMetric for expiringKeep.
	windows, expiry bool
	// grows says that a cluster gets a second shard for a part of the script.
	grows bool
	// regions says that there is a second region.
	regions bool
	// bursts says that the memory limit is small, and that the series of the other tenant explode.
	bursts bool
}

const (
	expiringMetric = "debug_level"
	expiringKeep   = 36 * time.Hour
	otherTenant    = "neighbour"
)

// settings draw one setting each, in this order.
var settings = []func(r *rand.Rand, d *drawn){
	func(r *rand.Rand, d *drawn) { d.nodes = pick(r, 1, 1, 1, 1, 1, 3) },
	func(r *rand.Rand, d *drawn) {
		widths := pick(r, "none", "5m,1h", "5m,1h", "5m", "1h")
		d.flags, d.windows = append(d.flags, "--downsample.widths="+widths), widths != "none"
	},
	oneOf("storage.month-copies", "true", "true", "false"),
	oneOf("storage.log-compression", "true", "false"),
	oneOf("storage.partition-width", "1d", "1d", "1d", "6h"),
	oneOf("storage.epoch-age", "10m", "10m", "2m"),
	oneOf("query.cache-bytes", "auto", "auto", "0"),
	func(r *rand.Rand, d *drawn) {
		if d.expiry = r.IntN(2) == 0; d.expiry {
			d.sections += fmt.Sprintf("retention:\n  policies:\n  - {tenant: %s, keep: 1h}\n  - {match: %s, keep: %dh}\n",
				otherTenant, expiringMetric, int(expiringKeep.Hours()))
		}
	},
	func(r *rand.Rand, d *drawn) { d.grows = d.nodes > 1 && r.IntN(2) == 0 },
	func(r *rand.Rand, d *drawn) { d.regions = r.IntN(3) == 0 },
	oneOf("storage.memory-limit", "auto", "512MiB"),
	func(r *rand.Rand, d *drawn) {
		if d.bursts = d.nodes == 1 && !d.regions && r.IntN(8) == 0; d.bursts {
			d.flags = append(d.flags, "--storage.memory=64MiB", "--storage.memory-limit=64MiB")
		}
	},
}

func oneOf(flag string, values ...string) func(*rand.Rand, *drawn) {
	return func(r *rand.Rand, d *drawn) { d.flags = append(d.flags, "--"+flag+"="+pick(r, values...)) }
}

// drawSettings gives each setting its own numbers, so that a new row changes no other.
func drawSettings(seed uint64) (d drawn) {
	for i, draw := range settings {
		draw(rand.New(rand.NewPCG(hashText(fmt.Sprint(seed, "setting", i)), seed)), &d)
	}
	return d
}

func (d drawn) String() string {
	return fmt.Sprintf("%d node(s), regions: %t, %s\n%s", d.nodes, d.regions, strings.Join(d.flags, " "), d.sections)
}
