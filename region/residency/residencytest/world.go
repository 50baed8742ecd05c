package residencytest

import (
	"fmt"
	"slices"
	"strings"
)

const (
	regionsMax = 5
	// epoch is the time of the first declarations, and pause lies between two of one region. Both are in milliseconds.
	epoch, pause = 1e12, 1000
)

// Regions returns the names of the regions, in the order of a Story.
func Regions() []string { return []string{"eu", "us", "ap", "cn", "sa"} }

// Store is a region with all that it has stored. The Row of a new one is empty.
type Store struct{ Region, Row string }

// Subject is the implementation. Its functions are pure, and return the next row.
type Subject struct {
	// Declare is told whether the store was restored since its last declaration.
	Declare func(s Store, regions []string, now int64, restored bool) string
	Hear    func(s, peer Store) string
	// Sends reports whether a region's own writes reach a peer now, and whether all that it has does.
	Sends func(s, peer Store) (own, all bool)
	// Settings says that declarations outlast a restore, and that a restored region hears a peer before it takes its data.
	Settings bool
}

// Story has the declarations of each region in their order, such as "eu us".
type Story [][]string

// state is a moment of all regions.
type state struct {
	rows [regionsMax]int32 // in world.stores
	// made counts a region's declarations. has is by region and writer: the last declaration under which data there was written.
	made [regionsMax]int8
	has  [regionsMax][regionsMax]int8
	// deaf is by region and peer.
	deaf [regionsMax][regionsMax]bool
}

// world remembers the results of the subject, so that a search asks for each only once.
type world struct {
	Subject
	story   Story
	stores  []Store
	numbers map[Store]int32
	heard   map[[2]int32]int32
	sends   map[[2]int32][2]bool
	relays  int
}

// newWorld makes the first declaration of each region.
func newWorld(subject Subject, story Story) (w *world, s state) {
	w = &world{Subject: subject, story: story, numbers: map[Store]int32{}, heard: map[[2]int32]int32{}, sends: map[[2]int32][2]bool{}}
	for r := range story {
		s.rows[r] = w.number(r, "")
		w.declare(&s, r, false)
	}
	return w, s
}

func (w *world) number(r int, row string) int32 {
	store := Store{Regions()[r], row}
	if _, known := w.numbers[store]; !known {
		w.numbers[store] = int32(len(w.stores))
		w.stores = append(w.stores, store)
	}
	return w.numbers[store]
}

func (w *world) declare(s *state, r int, restored bool) {
	regions := slices.Sorted(strings.FieldsSeq(w.story[r][s.made[r]]))
	s.rows[r] = w.number(r, w.Declare(w.stores[s.rows[r]], regions, epoch+pause*int64(s.made[r]), restored))
	s.made[r]++
	s.has[r][r] = s.made[r]
}

func (w *world) hear(s *state, r int, peer int32) {
	pair := [2]int32{s.rows[r], peer}
	next, known := w.heard[pair]
	if !known {
		next = w.number(r, w.Hear(w.stores[pair[0]], w.stores[peer]))
		w.heard[pair] = next
	}
	s.rows[r] = next
}

// pairs yields each region with each other one.
func (w *world) pairs(yield func(r, peer int) bool) {
	for r := range w.story {
		for peer := range w.story {
			if r != peer && !yield(r, peer) {
				return
			}
		}
	}
}

// settle has all regions hear each other until nothing changes.
func (w *world) settle(s *state) error {
	for range 4 * regionsMax {
		before := *s
		for r, peer := range w.pairs {
			w.hear(s, r, s.rows[peer])
			s.deaf[r][peer] = false
		}
		if err := w.spread(s); err != nil || *s == before {
			return err
		}
	}
	return fmt.Errorf("the regions do not come to rest: %s", w.describe(s))
}

func (w *world) ways(s *state, from, to int) (own, all bool) {
	pair := [2]int32{s.rows[from], s.rows[to]}
	ways, known := w.sends[pair]
	if !known {
		ways[0], ways[1] = w.Sends(w.stores[pair[0]], w.stores[pair[1]])
		w.sends[pair] = ways
	}
	return ways[0] && !s.deaf[to][from], ways[1] && !s.deaf[to][from]
}

// spread moves all data that can move, and judges each arrival.
func (w *world) spread(s *state) error {
	for moved := true; moved; {
		moved = false
		for from, to := range w.pairs {
			own, all := w.ways(s, from, to)
			for writer, under := range s.has[from] {
				if under <= s.has[to][writer] || !all && (!own || writer != from) {
					continue
				}
				s.has[to][writer] = under
				moved = true
				if writer != from {
					w.relays++
				}
				if named := strings.Join(w.story[writer][under-1:s.made[writer]], ", "); !strings.Contains(named, "*") &&
					!strings.Contains(named, Regions()[to]) {
					return fmt.Errorf("%s gives %s what %s wrote under %q: %s",
						Regions()[from], Regions()[to], Regions()[writer], named, w.describe(s))
				}
			}
		}
	}
	return nil
}

// checkAgreement returns an error if all regions declare the same set, and some of them exchange nothing in the end.
func (w *world) checkAgreement(s state) error {
	for r, declarations := range w.story {
		if declarations[s.made[r]-1] != strings.Join(Regions()[:len(w.story)], " ") {
			return nil
		}
	}
	if err := w.settle(&s); err != nil {
		return err
	}
	for from, to := range w.pairs {
		if _, all := w.ways(&s, from, to); !all {
			return fmt.Errorf("all agree, and %s gives %s nothing: %s", Regions()[from], Regions()[to], w.describe(&s))
		}
	}
	return nil
}

func (w *world) describe(s *state) string {
	var text strings.Builder
	for r := range w.story {
		fmt.Fprintf(&text, "\n%q %v", w.story[r][:s.made[r]], w.stores[s.rows[r]])
	}
	return text.String()
}
