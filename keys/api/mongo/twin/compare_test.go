//test:unraced
package twin

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/documenttest"
	"github.com/varve-db/varve/keys/document/value"
)

const roundOperations = 200

// TestSameAnswersAsMongoDB runs VARVE_OPERATIONS operations. Each round is a subtest named by
// its seed: VARVE_SEED=<that> VARVE_OPERATIONS=1 repeats it.
func TestSameAnswersAsMongoDB(t *testing.T) {
	count := seeds.Count(t, "VARVE_OPERATIONS", 0, 50_000)
	if count == 0 {
		t.Skip("set VARVE_LONG to compare with a mongod")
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
	for _, page := range must(filepath.Glob("../../../../docs/keys/*.md")) {
		c.manual += string(must(os.ReadFile(page)))
	}
	compared := 0
	for i := uint64(0); i < uint64(rounds); i++ {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c.varve = newSide(client{t: t, conn: startVarve(t, seed)}, seed)
			c.mongod = newSide(client{t: t, conn: mongod, isMongod: true}, seed)
			c.definitions = ""
			all := operations(seed)
			recording += fmt.Sprint(seed, " ", digestOfCommands(all))
			for _, o := range all {
				recording += " " + c.compare(t, o)
				compared++
			}
			recording += "\n"
			if extra := slices.Concat(c.varve.eventsUntilMark(), c.mongod.eventsUntilMark()); len(extra) > 0 {
				t.Errorf("events without a change: %s", extra)
			}
		})
		if mongod.SetDeadline(time.Time{}) != nil { // some queries crash it; another round makes up for this one
			const crash = "mongod ended during a round"
			if c.tally[crash]++; c.tally[crash] > 3+rounds/10 {
				t.Fatal(crash + " too often")
			}
			mongod = startMongod(t)
			rounds++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.tally)) {
		t.Logf("%6d %6.2f%%  %s", c.tally[name], 100*float64(c.tally[name])/float64(compared), name)
	}
	t.Logf("%d operations made %d temporary files", compared, spills.Load())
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
	if !ok && slices.ContainsFunc(first, inventsID) && !slices.ContainsFunc(got, inventsID) {
		c.tally["outcome: not compared, MongoDB's upsert drops the _id of a filter that is never true"]++
		return digest(o, got)
	}
	if !ok {
		c.tally["outcome: DIFFERENT"]++
		t.Errorf("%s differs from MongoDB%s%s", o.Kind, c.report(o, got, first, before), c.definitions)
		return ""
	}
	if slices.ContainsFunc(want, func(p part) bool { return p.idle }) {
		needed = append(needed, idleExcuse)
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

func inventsID(p part) bool {
	return at(p.counts.Data, "upserted.0._id").Type == value.TypeObjectID || at(p.counts.Data, "lastErrorObject.upserted").Type == value.TypeObjectID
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

var (
	refusedName = regexp.MustCompile(`\$\w+|\b[a-z]+[A-Z]\w+`)
	refusedForm = regexp.MustCompile(`: ([a-z ]+) is not supported in a regular expression`)
)

// listedRefusal returns the name of what Varve has refused, if a line of the manual about refusals has it.
func (c *comparison) listedRefusal(a answer) string {
	for _, p := range a {
		const limit = "documents.max-sort-bytes"
		if hasLittleMemory(c.varve.seed) && strings.Contains(p.message, limit) && strings.Contains(c.manual, limit) {
			return limit + " in " + refusedName.FindString(p.message)
		}
		if !slices.Contains(p.codes, value.NotImplemented) {
			continue
		}
		if form := refusedForm.FindStringSubmatch(p.message); form != nil && strings.Contains(c.manual, form[1]) {
			return form[1]
		}
		// The name is the innermost operator of the error's place, or else an option in its text.
		place, text, _ := strings.Cut(p.message, ": ")
		names := refusedName.FindAllString(place, -1)
		if names = names[max(len(names)-1, 0):]; len(names) == 0 {
			names = refusedName.FindAllString(text, -1)
		}
		for _, name := range names {
			listed := regexp.MustCompile("[` ]" + regexp.QuoteMeta(name) + "[` ]")
			for line := range strings.Lines(c.manual) {
				if listed.MatchString(line) && (strings.Contains(line, "238") || strings.Contains(line, "refused")) {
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
	if mentions(o, "$lookup") { // no hint reaches the joined collection
		s.hideIndexes(true)
		defer s.hideIndexes(false)
	}
	o.Commands = slices.Clone(o.Commands)
	for i, command := range o.Commands {
		if stages := value.Items(at(command, "pipeline")); len(stages) > 0 && p.failPoints != nil {
			// Else mongod keeps only the paths that the stages read, and so drops scalars from arrays before a sort.
			barrier := value.Document(object("$_internalInhibitOptimization", bson.D{}))
			command = with(command, "pipeline", value.Array(slices.Insert(stages, 0, barrier)...))
		}
		projection := at(command, "projection").Data
		if _, first := value.First(projection); p.failPoints != nil && value.Equal(first, value.Int32(1)) {
			command = with(command, "projection", with(projection, "none", "$none")) // the same for a find
		}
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

func (s *side) hideIndexes(hidden bool) {
	for _, collection := range []string{"docs", "other"} {
		for _, index := range s.run(object("listIndexes", collection)).documents {
			if name := value.Text(at(index.Data, "name")); name != "_id_" {
				s.require("collMod", collection, "index", object("name", name, "hidden", hidden))
			}
		}
	}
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
				if !value.Identical(source, doc) {
					text += fmt.Sprintf("\nfrom %.700s", show(doc))
				}
				source = doc
			}
		}
	}
	return text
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
