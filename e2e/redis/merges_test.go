//go:build e2e

package redis

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/resp/resptest"
)

// In these commands $f is a field, $t a TTL, and $n a power of two that no other command of the story has.
// Those with a condition have to be refused, or to merge well.
var (
	keyWrites = []string{
		"DEL k", "UNLINK k", "EXPIRE k $t", "EXPIRE k $t", "EXPIRE k $t", "PEXPIRE k $t000", "PERSIST k", "EXPIREAT k 1", "EXPIRE k $t $c",
	}
	typedWrites = [][]string{
		{"SET k $n", "SET k $n EX $t", "INCRBY k $n", "INCRBY k $n", "DECRBY k -$n"},
		{
			"SETEX k $t $n", "PSETEX k $t000 $n", "MSET k $n", "GETSET k $n", "SET k $n KEEPTTL", "SET k $n GET", "SET k $n $c",
			"GETDEL k", "GETEX k EX $t", "GETEX k PERSIST", "SETNX k $n", "INCRBY k $n",
		},
		{"HSET k $f $n", "HSET k $f $n", "HMSET k a $n b $n", "HINCRBY k $f $n", "HINCRBY k $f $n", "HDEL k $f", "HSETNX k $f $n"},
		{"SADD k $f", "SADD k $f", "SADD k a b", "SREM k $f"},
		{"ZADD k $n $f", "ZADD k CH $n $f", "ZADD k $c $n $f", "ZREM k $f", "ZREMRANGEBYSCORE k 0 $n"},
	}
)

func drawCut(dice *rand.Rand) (story []string) {
	pick := func(all ...string) string { return all[dice.IntN(len(all))] }
	usual := typedWrites[dice.IntN(len(typedWrites))]
	bits := dice.Perm(16)
	draw := func(count int, at ...string) {
		for range count {
			from := usual
			if x := dice.IntN(40); x == 0 {
				from = typedWrites[dice.IntN(len(typedWrites))]
			} else if x < 14 && len(story) > 0 {
				from = keyWrites
			}
			fill := strings.NewReplacer("$f", pick("a", "b"), "$n", fmt.Sprint(1<<bits[len(story)]),
				"$t", pick("100", "100", "100", "1000", "2000"), "$c", pick("NX", "XX", "GT", "LT"))
			story = append(story, pick(at...)+" "+fill.Replace(pick(from...)))
		}
	}
	draw(dice.IntN(4), "both")
	draw(2+dice.IntN(4), "eu", "us")
	if dice.IntN(3) > 0 {
		story = append(story, cutPause)
		draw(dice.IntN(4), "eu", "us")
	}
	return story
}

// listedMerge is a row of the manual's table. It excuses single parts of a keyState, for what one region has done
// beside the other. All further parts still have to equal those of one order.
type listedMerge struct {
	rule, example string
	excuses       func(c *cut, part string, one, other int) bool
	// skipsIdle lets an order leave out the commands that wrote nothing.
	skipsIdle bool
}

var listedMerges = []listedMerge{
	{
		rule:      "A command that changes nothing in its region changes nothing elsewhere.",
		example:   "eu SET k 1; pause; us EXPIRE k 1000",
		excuses:   func(*cut, string, int, int) bool { return false },
		skipsIdle: true,
	}, {
		rule:    "A removal spares the writes that its region has not seen.",
		example: "both SADD k a; eu SADD k b; pause; us DEL k",
		excuses: func(c *cut, part string, one, other int) bool {
			if part == "ttl" { // The removals would have left no key.
				return c.keeps(one, part) && c.has(other, "a", cutStep.removes) && c.has(one, "b", cutStep.removes) ||
					c.keeps(one, part) && c.has(other, "b", cutStep.removes) && c.has(one, "a", cutStep.removes)
			}
			wrote := c.has(one, part, func(s cutStep, _ string) bool { return s.writes(part) && s.after[part] == c.merged[part] })
			lives := c.keeps(one, part) || c.has(other, part, cutStep.prolongs)
			return wrote && lives && (c.has(other, part, cutStep.removes) || c.recreates(other))
		},
	}, {
		rule:    "Increments add up, also beside a `SET`, a removal or a deadline that their region has not seen.",
		example: "eu INCRBY k 1; pause; us SET k 4",
		excuses: func(c *cut, part string, one, other int) bool {
			alive := number(c.last[one][part])
			if c.has(other, part, cutStep.prolongs) {
				alive = -1
			}
			written := (c.sum(one, part, cutStep.writes) & alive) | number(c.last[other][part])
			sum := number(c.merged[part])
			resets := c.has(other, part, cutStep.overwrites) || c.has(other, part, cutStep.removes) || c.has(other, part, cutStep.expires)
			return resets && sum&c.sum(one, part, cutStep.adds) != 0 && sum&^written == 0
		},
	}, {
		rule:    "A write keeps the TTL that the key has in its region, although the key has ended elsewhere.",
		example: "both SADD k a; both EXPIRE k 1000; eu DEL k; us SADD k b",
		excuses: func(c *cut, part string, one, other int) bool {
			return part == "ttl" && c.keeps(one, part) && c.has(other, part, cutStep.ends)
		},
	}, {
		rule:    "A write to a key that has expired in its region removes the old key, although another region has prolonged it.",
		example: "both SADD k a; both EXPIRE k 100; eu PERSIST k; pause; us SADD k b",
		excuses: func(c *cut, part string, one, other int) bool {
			had := c.has(other, part, func(s cutStep, _ string) bool { return s.expires(part) && s.before[part] != "" })
			return had && c.recreates(other) && c.has(one, part, cutStep.prolongs) && c.merged[part] == c.last[other][part]
		},
	}, {
		rule:    "Of two types, the later write decides.",
		example: "eu SET k 1; us SADD k a",
		excuses: func(c *cut, part string, one, other int) bool {
			clash := c.has(one, part, func(a cutStep, _ string) bool {
				return c.has(other, part, func(b cutStep, _ string) bool {
					return len(a.after) > 0 && len(b.after) > 0 && a.after["type"] != b.after["type"]
				})
			})
			return clash && (c.merged[part] == "" || c.keeps(one, part))
		},
	},
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func (s cutStep) is(names string) bool {
	return slices.Contains(strings.Fields(names), strings.Fields(s.line)[0])
}

func (s cutStep) writes(part string) bool {
	named := slices.Contains(strings.Fields(s.line), part)
	return s.wrote && part != "ttl" && s.after[part] != "" && (named || s.after[part] != s.before[part])
}

func (s cutStep) adds(part string) bool       { return s.writes(part) && s.is("INCRBY DECRBY HINCRBY") }
func (s cutStep) overwrites(part string) bool { return s.writes(part) && !s.adds(part) }
func (s cutStep) ends(string) bool            { return len(s.before) > 0 && len(s.after) == 0 }
func (s cutStep) expires(part string) bool    { return s.line == cutPause && s.ends(part) }

func (s cutStep) prolongs(string) bool {
	sets := s.is("EXPIRE PEXPIRE PERSIST GETEX SET SETEX PSETEX MSET GETSET") && !strings.Contains(s.line, "KEEPTTL")
	return sets && s.wrote && !s.late && s.after["ttl"] != "100"
}

func (s cutStep) removes(part string) bool {
	if s.line == cutPause || !s.wrote {
		return false
	}
	return s.after[part] == "" && (s.before[part] != "" || len(s.after) == 0 || s.is("ZREMRANGEBYSCORE"))
}

func (c *cut) has(region int, part string, does func(cutStep, string) bool) bool {
	return slices.ContainsFunc(c.scripts[region], func(s cutStep) bool { return does(s, part) })
}

// recreates reports whether a region has written the key after it expired there. That removes the old key.
func (c *cut) recreates(region int) bool {
	return c.has(region, "", cutStep.expires) && c.has(region, "", func(s cutStep, _ string) bool { return s.late && s.wrote })
}

// keeps reports whether the merged key has a part as a region had it.
func (c *cut) keeps(region int, part string) bool {
	return len(c.last[region]) > 0 && c.merged[part] == c.last[region][part]
}

// sum returns the powers of two that some commands of a region have brought into a part.
func (c *cut) sum(region int, part string, does func(cutStep, string) bool) (sum int) {
	for _, s := range c.scripts[region] {
		if does(s, part) {
			sum |= number(s.after[part]) &^ number(s.before[part])
		}
	}
	return sum
}

// explained reports whether an order gives the merged key on one server, but for the parts that merges excuse.
func (c *cut) explained(server *resptest.Conn, merges ...listedMerge) bool {
	all := orders(c.scripts[0], c.scripts[1])
	if slices.ContainsFunc(merges, func(m listedMerge) bool { return m.skipsIdle }) {
		idle := func(s cutStep) bool { return !s.wrote || s.line != cutPause && len(s.before)+len(s.after) == 0 }
		all = append(all, orders(slices.DeleteFunc(slices.Clone(c.scripts[0]), idle), slices.DeleteFunc(slices.Clone(c.scripts[1]), idle))...)
	}
	return slices.ContainsFunc(all, func(order []string) bool {
		got := runOrder(server, slices.Concat(c.shared, order))
		return !slices.ContainsFunc(slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(c.merged)), func(part string) bool {
			if got[part] == c.merged[part] || part == "type" && len(got) == 0 || (part == "type" || part == "ttl") && len(c.merged) == 0 {
				return false // The fields decide whether the key exists.
			}
			return !slices.ContainsFunc(merges, func(m listedMerge) bool { return m.excuses(c, part, 0, 1) || m.excuses(c, part, 1, 0) })
		})
	})
}

func dialMergeOracle(t *testing.T) *resptest.Conn {
	return startProgram(t, cmp.Or(os.Getenv("VARVE_VALKEY"), "redis-server")).dial()
}

// VARVE_CUTS says how many stories the test draws.
func TestMergesEqualSomeOrderOnOneServer(t *testing.T) {
	server := dialMergeOracle(t)
	dice := rand.New(rand.NewPCG(seeds.Of(t), 0))
	count := seeds.Count(t, "VARVE_CUTS", 600, 50_000)
	listed, failed := 0, 0
	for i := 0; i < count && failed < 10; i++ {
		story := drawCut(dice)
		switch c := playCut(t, story); {
		case c.explained(server):
		case c.explained(server, listedMerges...):
			listed++
		default:
			failed++
			t.Errorf("%s: no order gives %v", strings.Join(story, "; "), c.merged)
		}
	}
	t.Logf("%d of %d cuts needed a listed merge", listed, count)
}

// Each row has an example that no order and no other row explains.
func TestMergesAreThoseOfTheManual(t *testing.T) {
	server := dialMergeOracle(t)
	table := "\n| Merge | Example | Result |\n|---|---|---|\n"
	for i, m := range listedMerges {
		story := strings.Split(m.example, "; ")
		c := playCut(t, story)
		if !c.explained(server, m) || c.explained(server, slices.Concat(listedMerges[:i], listedMerges[i+1:])...) {
			t.Errorf("%s is no example of just this merge: %s", m.example, m.rule)
		}
		for n, step := range story {
			if at, line, ok := strings.Cut(step, " "); ok {
				story[n] = at + " `" + line + "`"
			}
		}
		table += fmt.Sprintf("| %s | %s | %v |\n", m.rule, strings.Join(story, ", "), c.merged)
	}
	if page, err := os.ReadFile("../../docs/keys/MERGES.md"); err != nil || !strings.Contains(string(page), table+"\n") {
		t.Errorf("docs/keys/MERGES.md lacks this table (%v):%s", err, table)
	}
}
