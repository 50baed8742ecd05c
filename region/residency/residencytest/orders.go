package residencytest

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
)

// Stories returns stories of four regions by name.
func Stories() map[string]Story {
	const two, three, four = "eu us", "eu us ap", "eu us ap cn"
	return map[string]Story{
		"bridge": {{two, three}, {two, four}, {"ap cn", four}, {"ap cn", four}},
		"former": {{three}, {three, "us ap cn"}, {three, "us ap cn"}, {"us ap cn"}},
		"narrow": {{four, three}, {four}, {four}, {four}},
		"rivals": {{two, four}, {two, four}, {three}, {"eu us cn"}},
	}
}

// EveryOrder visits each state that some order of a story's declarations and of any number of hellos reaches. With
// settled, the regions have heard each other's first declarations. It returns the number of states.
func EveryOrder(t *testing.T, subject Subject, story Story, settled bool) int {
	t.Helper()
	w, first := newWorld(subject, story)
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if settled {
		must(w.settle(&first))
	}
	seen := map[state]bool{first: true}
	for open := []state{first}; len(open) > 0; {
		s := open[len(open)-1]
		open = open[:len(open)-1]
		last := true
		visit := func(next state) {
			if next == s {
				return
			}
			last = false
			if must(w.spread(&next)); !seen[next] {
				seen[next] = true
				open = append(open, next)
			}
		}
		for r, peer := range w.pairs {
			next := s
			w.hear(&next, r, s.rows[peer])
			visit(next)
		}
		for r := range story {
			if next := s; int(s.made[r]) < len(story[r]) {
				w.declare(&next, r, false)
				visit(next)
			}
		}
		if last {
			must(w.checkAgreement(s))
		}
	}
	return len(seen)
}

// Seeded takes five regions through random declarations, late hellos, restores and new disks. At last all declare the
// same, and have to exchange everything.
func Seeded(t *testing.T, subject Subject, count uint64) {
	t.Helper()
	if seeds.Long() {
		count *= 50
	}
	relays := 0
	for seed := range count {
		r := &run{random: rand.New(rand.NewPCG(seed, 1))}
		if err := r.play(subject); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		relays += r.relays
	}
	if relays == 0 {
		t.Error("no region has relayed the data of another")
	}
}

// run is the world of one seed.
type run struct {
	*world
	random  *rand.Rand
	now     state
	backups [regionsMax]state
	// restored is set until a region's next declaration. late has the hellos that are under way, by hearer and peer.
	restored [regionsMax]bool
	late     [regionsMax][regionsMax]int32
}

func (r *run) play(subject Subject) error {
	story := make(Story, regionsMax)
	for i := range story {
		story[i] = []string{r.draw(i, subject.Settings)}
	}
	r.world, r.now = newWorld(subject, story)
	for i := range story {
		r.backups[i] = r.now
		r.late[i] = r.now.rows
	}
	for range 300 {
		r.step(r.random.IntN(regionsMax))
		if err := r.spread(&r.now); err != nil {
			return err
		}
	}
	for i := range story {
		r.redeclare(i, strings.Join(Regions(), " "))
	}
	return r.checkAgreement(r.now)
}

func (r *run) draw(region int, star bool) string {
	if star && r.random.IntN(4) == 0 {
		return "*"
	}
	var names []string
	for i, name := range Regions() {
		if i == region || r.random.IntN(6) > 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func (r *run) redeclare(i int, regions string) {
	r.story[i] = append(r.story[i], regions)
	r.declare(&r.now, i, r.restored[i])
	r.restored[i] = false
}

func (r *run) step(i int) {
	peer := (i + 1 + r.random.IntN(regionsMax-1)) % regionsMax
	switch n := r.random.IntN(100); {
	case n < 6:
		r.redeclare(i, r.draw(i, r.Settings))
	case n < 9:
		r.backups[i] = r.now
	case n < 11:
		r.restore(i, n == 10)
	default:
		if n > 30 {
			r.late[i][peer] = r.now.rows[peer]
		}
		r.hear(&r.now, i, r.late[i][peer])
		r.now.deaf[i][peer] = false
		r.late[i][peer] = r.now.rows[peer]
	}
}

// restore gives a region its backup, or a new disk on which it takes back the declaration of that time.
func (r *run) restore(i int, empty bool) {
	backup := &r.backups[i]
	r.now.rows[i] = backup.rows[i]
	r.now.has[i] = backup.has[i]
	r.restored[i] = true
	r.late[i] = r.now.rows
	if empty {
		r.now.rows[i] = r.number(i, r.Declare(Store{Region: Regions()[i]}, strings.Fields(r.story[i][backup.made[i]-1]), 0, false))
		r.now.has[i] = [regionsMax]int8{}
		r.now.has[i][i] = backup.made[i]
	}
	if r.Settings {
		r.redeclare(i, r.story[i][r.now.made[i]-1])
		r.now.deaf[i] = [regionsMax]bool{true, true, true, true, true}
	}
}
