package twin

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/model/document/documenttest"
	"github.com/varve-db/varve/model/document/value"
)

const roundOperations = 200

// TestSameAnswersAsMongoDB runs VARVE_OPERATIONS operations. Each round is a subtest named by
// its seed: VARVE_SEED=<that> VARVE_OPERATIONS=1 repeats it.
func TestSameAnswersAsMongoDB(t *testing.T) {
	count, _ := strconv.Atoi(os.Getenv("VARVE_OPERATIONS"))
	if count == 0 {
		t.Skip("set VARVE_OPERATIONS to compare with a mongod")
	}
	compareRounds(t, seeds.Of(t), (count+roundOperations-1)/roundOperations)
}

func operations(seed uint64) []documenttest.Operation {
	round := documenttest.NewRound(seed)
	all := round.Setup()
	for len(all) < roundOperations {
		all = append(all, round.Next())
	}
	return all
}

// compareRounds returns a recording of the rounds.
func compareRounds(t *testing.T, first uint64, rounds int) (recording string) {
	mongod := startMongod(t)
	c := comparison{tally: map[string]int{}}
	for _, page := range must(filepath.Glob("../../../docs/keys/*.md")) {
		c.manual += string(must(os.ReadFile(page)))
	}
	for i := range uint64(rounds) {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c.varve = newSide(client{t, startVarve(t, seed)}, seed)
			c.mongod = newSide(client{t, mongod}, seed)
			c.definitions = ""
			all := operations(seed)
			recording += fmt.Sprint(seed, " ", digestOfCommands(all))
			for _, o := range all {
				recording += " " + c.compare(t, o)
			}
			recording += "\n"
			if extra := slices.Concat(c.varve.eventsUntilMark(), c.mongod.eventsUntilMark()); len(extra) > 0 {
				t.Errorf("events without a change: %s", extra)
			}
		})
	}
	for _, name := range slices.Sorted(maps.Keys(c.tally)) {
		t.Logf("%6d %6.2f%%  %s", c.tally[name], 100*float64(c.tally[name])/float64(rounds*roundOperations), name)
	}
	t.Logf("%d operations made %d temporary files", rounds*roundOperations, spills.Load())
	return recording
}

type comparison struct {
	varve, mongod *side
	definitions   string // the round's collections and indexes, for a report
	manual        string
	tally         map[string]int
}

// compare judges one operation, and returns what a recording keeps of it.
func (c *comparison) compare(t *testing.T, o documenttest.Operation) (recorded string) {
	before := c.varve.stored[o.Changes]
	got := c.varve.perform(o)
	defer func() { c.mongod.load(o.Changes, c.varve.stored[o.Changes]) }()
	if name := c.listedRefusal(got); name != "" {
		c.tally["outcome: refused"]++
		c.tally["refused: "+name]++
		return digest(o, got)
	}
	if strings.HasPrefix(o.Kind, "create") && !got.failed() {
		c.definitions += "\nafter " + show(value.Document(o.Commands[0]))
	}
	first := c.mongod.perform(o)
	if name := c.listedExtension(first); name != "" && !got.equal(first) {
		c.tally["outcome: MongoDB refuses, and the manual says that Varve takes "+name]++
		return digest(o, got)
	}
	want := first
	needed, ok := agree(o, got, want)
	for i := 0; !ok && i < len(opinions) && !strings.HasPrefix(o.Kind, "create"); i++ {
		c.mongod.load(o.Changes, before)
		want = opinions[i].ask(c.mongod, o)
		needed, ok = agree(o, got, want)
		needed = append(needed, "MongoDB answers so only "+opinions[i].name)
	}
	if !ok {
		c.tally["outcome: DIFFERENT"]++
		t.Errorf("%s differs from MongoDB%s%s", o.Kind, c.report(o, got, first, before), c.definitions)
		return ""
	}
	for _, name := range needed {
		c.tally["excuse: "+name]++
		if shown := os.Getenv("VARVE_SHOW_EXCUSE"); shown != "" && regexp.MustCompile(shown).MatchString(name) {
			t.Logf("%s: %s%s", o.Kind, name, c.report(o, got, first, before))
		}
	}
	c.tally[outcome(got, needed)]++
	return digest(o, want)
}

func outcome(got answer, excuses []string) string {
	name := "outcome: equal answer"
	if got.failed() {
		name = "outcome: equal error"
	} else if got.empty() {
		name = "outcome: equal and empty"
	}
	if excuses != nil {
		name += ", with an excuse"
	}
	return name
}

var refusedName = regexp.MustCompile(`\$\w+|\b[a-z]+[A-Z]\w+|\b(alternate|backwards)\b`)

// listedRefusal returns the name of what Varve has refused, if a line of the manual about refusals has it.
func (c *comparison) listedRefusal(a answer) string {
	for _, p := range a {
		if !slices.Contains(p.codes, value.NotImplemented) {
			continue
		}
		for _, name := range slices.Backward(refusedName.FindAllString(p.message, -1)) {
			for line := range strings.Lines(c.manual) {
				if strings.Contains(line, "`"+name) && (strings.Contains(line, "238") || strings.Contains(line, "refused")) {
					return name
				}
			}
		}
	}
	return ""
}

// listedExtension returns the manual's words for a request that only MongoDB refuses.
func (c *comparison) listedExtension(a answer) string {
	for message, name := range map[string]string{
		"$expr is not allowed in the query predicate for an upsert": "`$expr` in the filter of an upsert",
		"unknown top level operator: $not":                          "`$not` as the condition of `$pull`",
	} {
		if strings.Contains(a.messages(), message) && strings.Contains(c.manual, name) {
			return name
		}
	}
	return ""
}

// opinion is another way for MongoDB to run an operation. Its indexes and its optimizer change
// some answers, so any of its answers counts.
type opinion struct {
	name       string
	failPoints []string
}

var opinions = []opinion{
	{"without its indexes, in its classic engine", nil},
	{"without optimizing stages", []string{"disablePipelineOptimization"}},
	{"without optimizing filters", []string{"disablePipelineOptimization", "disableMatchExpressionOptimization"}},
}

func (p opinion) ask(s *side, o documenttest.Operation) answer {
	const engine = "internalQueryFrameworkControl"
	usual := at(s.require("setParameter", 1, engine, "forceClassicEngine", "$db", "admin"), "was")
	defer s.require("setParameter", 1, engine, usual, "$db", "admin")
	for _, name := range p.failPoints {
		s.require("configureFailPoint", name, "mode", "alwaysOn", "$db", "admin")
		defer s.require("configureFailPoint", name, "mode", "off", "$db", "admin")
	}
	o.Commands = slices.Clone(o.Commands)
	for i, command := range o.Commands {
		switch name, _ := value.First(command); name {
		case "insert":
		case "update", "delete":
			o.Commands[i] = with(command, name+"s", bson.A{with(at(command, name+"s.0").Data, "hint", "_id_")})
		default:
			o.Commands[i] = with(command, "hint", "_id_")
		}
	}
	return s.perform(o)
}

// report shows the commands, and for each side the first value that the other lacks, with the document that it comes from.
func (c *comparison) report(o documenttest.Operation, got, want answer, before []value.Value) (text string) {
	for _, command := range o.Commands {
		text += fmt.Sprintf("\n%.1500s", show(value.Document(command)))
	}
	if before == nil {
		before = c.varve.stored["docs"]
	}
	o.Open &^= documenttest.Representative | documenttest.Ties | documenttest.Fault
	values := [][]value.Value{got.excused(o, "").values(), want.excused(o, "").values()}
	var source value.Value
	for i, a := range []answer{got, want} {
		own, other := values[i], values[1-i]
		first := slices.IndexFunc(own, func(v value.Value) bool {
			return !slices.ContainsFunc(other, func(w value.Value) bool { return value.Identical(v, w) })
		})
		for j := 0; first < 0 && j < len(own) && len(own) == len(other); j++ {
			if !value.Identical(own[j], other[j]) {
				first = j
			}
		}
		text += fmt.Sprintf("\n%s, %d values: %.300s", []string{"Varve", "MongoDB"}[i], len(own), a.messages())
		if first < 0 {
			continue
		}
		text += fmt.Sprintf(" [%d] %.700s", first, show(own[first]))
		for _, doc := range before {
			if id := at(doc.Data, "_id"); own[first].Type == value.TypeDocument && !value.Identical(doc, own[first]) &&
				(value.Equal(id, at(own[first].Data, "_id")) || value.Equal(id, at(own[first].Data, "documentKey._id"))) {
				source = doc
			}
		}
	}
	return text + fmt.Sprintf("\nfrom %.700s", show(source))
}

func digest(o documenttest.Operation, a answer) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(value.Array(a.excused(o, "").values()...).Data))
}

func digestOfCommands(all []documenttest.Operation) string {
	var sum uint32
	for _, o := range all {
		sum = crc32.Update(sum, crc32.IEEETable, slices.Concat(o.Commands...))
	}
	return fmt.Sprintf("%08x", sum)
}
