package gap

import (
	"errors"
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
const damageWarning, damageWarningEnd = "incomplete answer: ", " is damaged and left out"

// Unconfirmed is the warning of an answer that needs no samples of a first shard which is away. It is no gap.
const Unconfirmed = damageWarning + "shard 1 is away, so the map of shards and the list of gaps are not confirmed"

// Unlisted is the warning of an answer that may meet gaps which only the evaluators of rules know. A read that denies
// gaps fails at it.
const Unlisted = "shard 1 was away, and may not list the gaps of all recorded values yet"

// DamageWarning is the warning of a read that has left out damaged data.
type DamageWarning struct {
	What string
	// Start is that of the damaged partition. With Anytime, the damage may concern other times too.
	Start   time.Time
	Anytime bool
	// Repairs says that another replica has the samples.
	Repairs bool
}

// Error keeps the words that AsDamage looks for on other nodes.
func (w DamageWarning) Error() string { return damageWarning + w.What + damageWarningEnd }

// Gap returns the gap of the warning, for partitions of some width.
func (w DamageWarning) Gap(tenant string, width time.Duration) Gap {
	g := OfDamage(tenant, w.Start.UnixMilli(), width, w.Repairs)
	if w.Anytime || width == 0 {
		g.Min, g.Max = Earliest, Open
	}
	return g
}

var damagedStart = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}Z`)

// AsDamage finds the damage in a warning. That of another shard has only a text.
func AsDamage(warning error) (w DamageWarning, isDamage bool) {
	if w, typed := errors.AsType[DamageWarning](warning); typed {
		return w, true
	}
	text, found := strings.CutPrefix(warning.Error(), damageWarning)
	if !found || warning.Error() == Unconfirmed {
		return w, false
	}
	start, err := time.Parse(time.RFC3339, damagedStart.FindString(text))
	return DamageWarning{
		What: strings.TrimSuffix(text, damageWarningEnd), Start: start,
		Anytime: err != nil || strings.Contains(text, "month"), Repairs: strings.Contains(text, "awaits repair"),
	}, true
}
