package gap

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// OfShard returns the gap of a read that is without a shard.
func OfShard(number int) Gap {
	g := Gap{
		Cause: Shard, Source: strconv.Itoa(number), State: Away, Min: Earliest, Max: Open,
		Text:   fmt.Sprintf("shard %d does not respond", number),
		Advice: "Run varve cluster status, and start the shard's nodes or repair their links. If the shard is lost, restore it.",
	}
	return g.Identified()
}

// OfDetour is OfShard for the times since other shards receive the shard's samples.
func OfDetour(number int, since int64) Gap {
	g := OfShard(number)
	g.Cause = Detour
	g.Min = since
	g.Text += ", and other shards receive its samples"
	return g.Identified()
}

// OfDamage returns the gap of a tenant's damaged partition. It is filling if another replica has the samples.
func OfDamage(tenant string, start int64, width time.Duration, repairs bool) Gap {
	g := Gap{
		Tenant: tenant, Cause: Damage, Source: TimeText(start), State: Lost, Min: start, Max: start + width.Milliseconds() - 1,
		Text: "stored samples are damaged", Advice: "Follow docs/operating/DAMAGE.md.",
	}
	if repairs {
		g.State = Filling
	}
	return g.Identified()
}

// Damage reaches a read as a warning, also from the nodes of earlier releases.
const damageWarning = "incomplete answer: "

// Unconfirmed is the warning of an answer that needs no samples of a first shard which is away. It is no gap.
const Unconfirmed = damageWarning + "shard 1 is away, so the map of shards and the list of gaps are not confirmed"

// Unlisted is the warning of an answer that may meet gaps which only the evaluators of rules know. A read that denies
// gaps fails at it.
const Unlisted = "shard 1 was away, and may not list the gaps of all recorded values yet"

var damagedStart = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}Z`)

// OfWarning returns the gap of a warning of damage. A warning that names no partition may concern any time.
func OfWarning(tenant, warning string, width time.Duration) (g Gap, isDamage bool) {
	if !strings.HasPrefix(warning, damageWarning) || warning == Unconfirmed {
		return g, false
	}
	start, err := time.Parse(time.RFC3339, damagedStart.FindString(warning))
	g = OfDamage(tenant, start.UnixMilli(), width, strings.Contains(warning, "awaits repair"))
	if err != nil || width == 0 || strings.Contains(warning, "month") {
		g.Min, g.Max = Earliest, Open
	}
	return g, true
}
