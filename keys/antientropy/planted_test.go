package antientropy

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
)

// plantedBug replaces one text of a file. The simulation has to notice it in the world with these faults.
type plantedBug struct{ name, with, file, right, wrong string }

const inCells = "../../keys/crdt/"

var plantedBugs = []plantedBug{
	{"drop-loser", "", inCells + "part.go", "	if joined.hasOmitted() {", `
		all := Row{Versions: slices.Clone(joined.Versions)}
		joined.Versions = slices.DeleteFunc(joined.Versions, func(v Version) bool {
			return v.Kind == Value && all.Cell(v.Type, v.Field).latest().Dot != v.Dot
		})
		if joined.hasOmitted() {`},
	{"no-context", "", inCells + "part.go", "k.Final().Cut(clock), clock)", "Row{Versions: k.Final().Versions}, clock)"},
	{"no-relay", "death", inCells + "part.go", "if changed || joined.Lacks(theirs) {", "if joined.Lacks(theirs) {"},
	{"no-correction", "death", inCells + "part.go", "if changed || joined.Lacks(theirs) {", "if changed {"},
	{"no-offset", "", inCells + "key.go", "case v.Kind == Share && v.Life != k.dot.Life:", "case false:"},
	{"present-life-only", "restart", inCells + "state.go", "|| s.Level && ok &&", "|| false && ok &&"},
	{"expiry-before-write", "expiry", inCells + "read.go", "last = max(last, int64(v.Seen))", "_ = v"},
	{"nothing-ends", "expiry,punctual", inCells + "ending.go", "for _, e := range all {", "for _, e := range all[:0] {"},
	{"later-writes-end", "expiry,punctual", inCells + "ending.go", "(written < e.Number ||", "(written > 0 ||"},
	{"shares-outlast-their-end", "expiry,punctual", inCells + "ending.go", "v.Kind == Share && r.Cell", "false && r.Cell"},
	{"dropped-expiry-ends-nothing", "expiry,punctual", inCells + "ending.go", "if e.inForce || !known", "if !known"},
	{"prolonged-keys-end", "expiry,punctual", inCells + "history.go", "return surely, surely || maybe", "return false, false"},
	{"creation-persists", "expiry,punctual", inCells + "key.go", "until = Version{}", "until = Version{Stamp: k.stamp}"},
	{"wait-for-all-peers", "homes,replace", "page.go", "return err == nil && !answer.Filling", "return err != nil && answer.Filling"},
	{"any-peer-is-complete", "replace", "page.go", "return err == nil && !answer.Filling", "return err == nil || answer.Filling"},
	{"home-after-one-peer", "homes,replace", "page.go", "part.State.Fresh = false", "part.State.Fresh, part.State.Filling = false, false"},
	{"passed-write-not-stored", "homes", "exchange.go", "mergeAll(e.Rows, merge)", "mergeAll(nil, merge)"},
	{"key-in-the-wrong-part", "rules", inCells + "run.go", "r.part(r.Policy.RuleFor(name).Prefix)", `r.part("")`},
	{"serve-the-barred", "rules", "serve.go", "	if f.barred.Load() {", "if false {"},
	{"send-to-the-barred", "rules", "serve.go", "if f != nil && f.barred.Load() {", "if f != nil && false {"},
	{"finite-expiries-only", "expiry", inCells + "key.go", "len(k.row.Cell(None, nil)), expiry)", `len(k.row.Cell(None, nil)), expiry)
		if end == Never {
			k.row.Versions = k.row.Versions[1:]
		}`},
	{"sadd-renews-nothing", "types", inCells + "commands.go", `} else if name != "sadd" {`, "} else {"},
	{"raise-early", "", "page.go", "if p.complete && !m.gap {", "if !m.gap {"},
	{"raise-during-walk", "", "page.go", "if p.complete && !m.gap {", "if p.complete {"},
	{"cursor-past-life", "rollback", "page.go", "l.Ended && cursor.Position <= l.End", "l.Ended"},
	{"page-from-two-snapshots", "", "page.go", "	if errors.Is(err, changes.ErrTooOld) {", `
		_ = f.part.view(ctx, func(_ *crdt.Tx, rows *crdt.Part) error {
			a.batch.clock = rows.State.Clock()
			return nil
		})
		if errors.Is(err, changes.ErrTooOld) {`},
	{"walk-last-clock", "", "sync.go", "	absent := a.absent(keys)", `absent := a.absent(keys)
		y.start.batch.clock = y.start.batch.clock.Max(a.batch.clock)`},
	{"walk-over-lives", "rollback", "sync.go", "if a.life != y.start.start.Life {", "if false {"},
	{"same-life", "rollback", "life.go", "asked.Position, confirmed = p.ask(ctx, asked.Life)", "p.ask(ctx, asked.Life); confirmed = true"},
	{"ask-reachable-only", "rollback", "life.go", "all = all && (err == nil || errors.Is(err, ErrLacks))", "_ = err"},
	{"answer-with-page-under-way", "rollback", "life.go", "p.drops.Add(1)", ""},
	{"no-call-back", "restart", "life.go", "if r.secret == 0 || r.secret != p.asking.Load() {", "if false {"},
	{"keep-clock", "repair", "life.go", "Heard: max(l.Heard, l.Known)}", "Heard: l.Heard, Known: l.Known}"},
	{"page-of-former-life", "repair", "part.go", "if t.life != rows.State.Life || t.drops", "if t.drops"},
	{"no-self-check", "loss", "tree.go", "if found.sum == found.state.Sum && !found", "if !found"},
	{"expire-early", "expiry", "sweep.go", "for _, f := range p.followers {", "for _, f := range p.followers[:0] {"},
	{"ahead-over-a-gap", "quorum", "relay.go", " && r.ahead[i].first <= s.first", ""},
	{"read-one", "quorum", "quorum.go", "return 0, cmp.Or(r.R, read)", "return 0, 1"},
	{"write-unread", "quorum", "quorum.go", "needed := v.reads - v.own", `if v.writes > 0 {
			v.reads = 1
		}
		needed := v.reads - v.own`},
	{"reply-early", "quorum", "quorum.go", "p.await(ctx, v.writes-1, v.until)", "p.await(ctx, 0, v.until)"},
	{"count-after-one-sync", "quorum,replace", "page.go", "part.State.Fresh = false", "part.State.Fresh, part.State.Filling = false, false"},
}

// TestPlantedBugsAreNoticed compiles the tests anew with one text replaced. The files stay as they are.
func TestPlantedBugsAreNoticed(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG=1 to compile with planted bugs")
	}
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			source, err := os.ReadFile(bug.file)
			noError(t, err)
			if places := strings.Count(string(source), bug.right); places != 1 {
				t.Fatalf("%s has the text %d times", bug.file, places)
			}
			folder := t.TempDir()
			changed := filepath.Join(folder, "changed.go")
			overlay := filepath.Join(folder, "overlay.json")
			replace, err := json.Marshal(map[string]any{"Replace": map[string]string{bug.file: changed}})
			noError(t, err)
			noError(t, os.WriteFile(overlay, replace, 0o600))
			noError(t, os.WriteFile(changed, []byte(strings.Replace(string(source), bug.right, bug.wrong, 1)), 0o600))
			run := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "^TestSimulation$", ".")
			run.Env = append(os.Environ(), "VARVE_SEED=1", "VARVE_SIM_SEEDS=500", "VARVE_SIM_WITH="+bug.with)
			out, _ := run.CombinedOutput() // It has to fail.
			red := regexp.MustCompile("(the simulation is red|broken invariant).*").Find(out)
			if t.Logf("%s", red); red == nil {
				t.Errorf("the bug went unnoticed:\n%s", out)
			}
		})
	}
}
