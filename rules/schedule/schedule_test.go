package schedule

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/varve-db/varve/gap"
)

// TestStories reads one command a line. The interval is 10 s, the warm-up 20 s, and the tolerance a minute.
// A rule is NAME:METRIC:RANGE, and may end in :alerted or :faulty. Gaps concern the metric m, until the story's start.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var w *world
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				w = newWorld(10*time.Second, d.HasArg("shards"), nil)
			}
			w.story = new(strings.Builder)
			for line := range strings.Lines(d.Input) {
				w.play(t, strings.Fields(line))
			}
			if b := w.storedBacklog; len(b.Names) > 0 {
				w.tell("owed %s from %s", b.Names, b.From)
			}
			return w.story.String()
		})
	})
}

func (w *world) play(t *testing.T, words []string) {
	duration := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	switch words[0] {
	case "rules":
		var rules []rule
		for _, text := range words[1:] {
			parts := strings.Split(text+":", ":")
			rules = append(rules, rule{parts[0], parts[1], duration(parts[2]), parts[3] == "alerted", parts[3] == "faulty"})
		}
		w.reload(rules)
	case "interval":
		w.interval = duration(words[1])
		w.reload(w.defined)
	case "open":
		w.open(gap.Cause(words[1]), epoch)
	case "stall":
		w.gaps[0].State = gap.Away
	case "end":
		w.end(gap.Cause(words[1]))
	case "advance":
		w.advance(duration(words[1]))
	case "jump":
		w.now = w.now.Add(duration(words[1]))
	case "restart":
		w.start()
	case "writes":
		w.writesFail = words[1] == "fail"
	case "depose":
		w.deposed = true
	case "takes":
		w.takes = duration(words[1])
	case "peers":
		w.peers = duration(words[1])
	default:
		t.Fatalf("unknown command %q", words)
	}
}

// Beside the assertions of Done, the test keeps books of its own. These also see what a restart forgets.
//
//test:unraced
func TestNoOrderOfEventsLosesARoundSilently(t *testing.T) {
	lasting := []rule{
		{name: "long", reads: "m", width: time.Hour}, {name: "chained", reads: "long"}, {name: "other", reads: "n"},
		{name: "short", reads: "m", width: 15 * time.Second}, {name: "read", reads: "m", width: time.Hour, alerted: true},
	}
	for seed := range uint64(10_000) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(10*time.Second, seed%4 > 0, lasting)
		w.advance(0)
		promised := map[result]bool{} // Without shards only owed rounds are promised.
		for range 12 {
			w.disturb(random, lasting)
			w.advance(time.Duration(random.IntN(15_000)) * time.Millisecond)
			for i, r := range w.defined {
				if at, owes := w.Owes(i); owes && !w.deposed {
					promised[result{r.name, at}] = true
				}
			}
		}
		for at := epoch.Add(w.interval); w.sharded && at.Before(w.now); at = at.Add(w.interval) {
			for _, r := range lasting {
				promised[result{r.name, at}] = true
			}
		}
		w.gaps, w.takes, w.peers, w.deposed = nil, 0, 0, false
		if w.advance(2 * w.interval); len(w.storedBacklog.Names) > 0 {
			t.Fatalf("seed %d: the backlog %v stays", seed, w.storedBacklog)
		}
		for r := range promised {
			covers := func(l Loss) bool {
				return !r.at.Before(l.From) && r.at.Before(l.Before) && slices.Contains(l.Names, r.name)
			}
			if !w.results[r] && !slices.ContainsFunc(w.losses, covers) {
				t.Fatalf("seed %d: %s at %s is neither stored nor lost", seed, r.name, clock(r.at))
			}
		}
	}
}

func (w *world) disturb(random *rand.Rand, lasting []rule) {
	cause := []gap.Cause{gap.Import, gap.Import, gap.Takeover, gap.Shard}[random.IntN(4)]
	switch random.IntN(12) {
	case 0, 1, 2:
		w.open(cause, w.now)
	case 3, 4, 5:
		w.end(cause)
	case 6:
		w.writesFail = !w.writesFail
	case 7:
		rules := append(slices.Clone(lasting), rule{name: "passing", reads: "chained"})[:len(lasting)+random.IntN(2)]
		random.Shuffle(len(rules), func(i, j int) { rules[i], rules[j] = rules[j], rules[i] })
		w.reload(rules)
	case 8:
		w.now = w.now.Add(time.Second << random.IntN(9))
		w.start()
	case 9:
		w.takes = time.Duration(random.IntN(25)) * time.Second
	case 10:
		w.peers = time.Duration(random.IntN(25)) * time.Second
	default:
		w.deposed = true
	}
}

func TestACursorPassesNoMissedRoundOutsideALoss(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("the cursor has passed")
		}
	}()
	c := Cursor{epoch}
	c.Pass(epoch.Add(time.Minute), Missed, []Loss{{From: epoch, Before: epoch.Add(time.Second)}})
}
