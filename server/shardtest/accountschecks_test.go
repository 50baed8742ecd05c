package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/gap"
)

// storyChecks read at a node, and fail the test if an answer is wrong. They return an error if the node gives none.
var storyChecks = []func(s *story, i int) error{(*story).checkSamples, (*story).checkKeys, (*story).checkRules}

// check runs all checks at a node, and ends the story at a wrong answer.
func (s *story) check(i int) (err error) {
	for _, check := range storyChecks {
		err = errors.Join(err, check(s, i))
	}
	s.endIfWrong(i)
	return err
}

func (s *story) endIfWrong(i int) {
	if !s.t.Failed() {
		return
	}
	if s.note("n%d lists %v", i, s.get(i, gapsPath)); s.member(i) != nil {
		s.note("n%d has the map %s", i, s.describe(i))
	}
	s.t.FailNow()
}

// describe returns a node's view of the shards in short.
func (s *story) describe(i int) (text string) {
	for _, shard := range s.sharding(i).Shards {
		text += fmt.Sprintf("[%d: %s; %d slots, holds %d, erases %d] ", shard.Number, shard.Summary, shard.Slots, shard.Held, shard.Erasing)
	}
	return text
}

// audit wants right answers from one node of each shard, and no wrong one before.
func (s *story) audit(when string) {
	s.note("audit %s", when)
	for _, shard := range s.known.Serving() {
		err := errors.New("none of its nodes runs")
		answers := func() bool {
			if !slices.Contains(s.known.Serving(), shard) {
				return true
			}
			nodes := slices.DeleteFunc(s.nodesOf(shard), func(i int) bool { return s.member(i) == nil || s.replaced(i) })
			if len(nodes) > 0 {
				err = s.check(nodes[len(s.script)%len(nodes)])
			}
			if err != nil && strings.Contains(err.Error(), "the folders of shard 1 are older than the map") {
				s.resetOlder()
			}
			if err != nil && strings.Contains(err.Error(), "in quarantine") {
				s.endQuarantine()
			}
			return err == nil
		}
		if !s.within(90*time.Second, answers) {
			for _, i := range s.serving() {
				s.note("n%d has the map %s", i, s.describe(i))
			}
			s.t.Fatalf("WRONG: no answer %s, from shard %d: %v", when, shard, err)
		}
	}
}

// witnesses returns the nodes that a user may ask.
func (s *story) witnesses() []int {
	if len(s.layout.shards) == 0 && s.nodes[1].end != nil {
		return []int{1}
	}
	return slices.DeleteFunc(s.serving(), func(i int) bool {
		unlisted := len(s.known.Shards) > 1 && s.known.ShardOf(s.nodes[i].name) == nil
		return s.replaced(i) || s.nodes[i].suspended || unlisted
	})
}

// glance wants no wrong samples from one node of each region, which may leave absent shards out. It needs no answer.
// After a recipe it asks a node that has heard of it.
func (s *story) glance() {
	look := func(i int) {
		parameters := []string{""}
		if s.books.causes[gap.Shard].pending {
			parameters = append(parameters, "&partial=allow")
		}
		_, _ = s.readAll(i, parameters...)
		s.endIfWrong(i)
	}
	if next := s.successor; next == nil || !next.serves {
		s.everywhere(look)
	} else if s.member(next.near) != nil && !s.within(5*time.Second, func() bool { return s.check(next.near) == nil }) {
		look(next.near)
	}
}

// mayOpen explains pending gaps until settle, and what rules record in them.
func (s *story) mayOpen(causes ...gap.Cause) {
	for _, cause := range causes {
		s.books.causes[cause] = explained{pending: true, lost: s.books.causes[cause].lost}
	}
	s.books.causes[gap.Recording] = explained{pending: true, lost: true}
	if slices.Contains(causes, gap.Shard) {
		s.mayLose(gap.Owed)
	}
}

// mayLose explains lost gaps.
func (s *story) mayLose(causes ...gap.Cause) {
	for _, cause := range causes {
		s.books.causes[cause] = explained{pending: s.books.causes[cause].pending, lost: true}
	}
}

func (s *story) judgeGap(a *account, g gap.Gap) {
	s.reached[fmt.Sprint("gap: ", g.Cause, " ", g.State)]++
	switch may := s.books.causes[g.Cause]; {
	case isSeam(g):
	case g.Cause == gap.Lag && g.Pending(): // Each restart or gap makes the group wait. Settle wants the lag to end.
	case g.Pending() && !may.pending, !g.Pending() && !may.lost:
		s.wrong(a, "has the gap %s, which no step explains", g.ID)
	case g.Cause == gap.Recording && s.books.causes[gap.Import].lost: // It ends when the import is repeated.
	case !g.Pending() && g.Max == gap.Open:
		s.wrong(a, "has the lost gap %s, which never ends", g.ID)
	}
}

const gapsPath = "/api/v1/gaps"

// settle follows the end of all faults. Within five minutes no node may list a pending gap, and then no answer may name one.
func (s *story) settle(wait func()) {
	for until := time.Now().Add(5 * time.Minute); ; wait() {
		var err error
		s.everywhere(func(int) {
			for _, i := range s.witnesses() {
				err = errors.Join(err, s.checkList(i))
			}
		})
		if err == nil {
			break
		}
		if time.Now().After(until) {
			s.t.Fatalf("WRONG: a gap outlives its cause: %v", err)
		}
	}
	s.note("no gap is pending")
	for cause, may := range s.books.causes {
		s.books.causes[cause] = explained{lost: may.lost}
	}
}

// checkList returns an error while a node lists a pending gap.
func (s *story) checkList(i int) error {
	a := s.read(i, "list of gaps", gapsPath, "")
	defer s.endIfWrong(i)
	if err := s.accept(a); err != nil {
		return err
	}
	var list struct{ Data struct{ Gaps []gap.Gap } }
	s.must(json.Unmarshal([]byte(a.body), &list))
	a.gaps = list.Data.Gaps
	for _, g := range a.gaps {
		s.judgeGap(a, g)
	}
	if slices.ContainsFunc(a.gaps, pendingGap) {
		return fmt.Errorf("%s n%d lists %s", a.region, i, a.body)
	}
	return nil
}

func (s *story) judge(a *account, got reading, covers func(*booking) bool) {
	for kind, ids := range s.books.compare(&a.viewpoint, got, covers) {
		s.wrong(a, "has %d %s, from %s to %s", len(ids), kind, ids[0], ids[len(ids)-1])
	}
}

// checkSamples reads on all paths. Unless samples are on their way, the shards have to count just those that the node
// returns, which merges what two have.
func (s *story) checkSamples(i int) error {
	all, err := s.readAll(i, "")
	if err != nil || len(s.known.Shards) < 2 || s.outpost.globe != nil || s.replicas != nil {
		return err
	}
	raw, counted, want := all[0], all[1], map[storyPoint]int{}
	for p := range s.points(raw) {
		want[storyPoint{group: p.group, time: raw.asked.UnixMilli()}]++
	}
	if got := s.points(counted); !maps.Equal(got, want) {
		s.wrong(counted, "is %v, and the node returns %v", got, want)
	}
	return nil
}

// checkKept wants a store in each folder that a command has given up.
func (s *story) checkKept() {
	for _, folder := range s.kept {
		found := false
		s.must(fs.WalkDir(os.DirFS(folder), ".", func(path string, _ fs.DirEntry, _ error) error {
			found = found || strings.HasSuffix(path, "/FORMAT")
			return nil
		}))
		if !found {
			s.t.Errorf("WRONG: a store that was given up is erased: %s", folder)
		}
	}
}

func (s *story) checkKeys(i int) error {
	for _, space := range storyKeyspaces {
		var page struct{ Rows []struct{ Key, Value string } }
		a := s.read(i, "keys", "/kv/v1/"+space+"?limit=1000", "")
		if a.code != http.StatusNotFound {
			if err := s.accept(a); err != nil {
				return err
			}
			s.must(json.Unmarshal([]byte(a.body), &page))
		}
		got := reading{}
		for _, row := range page.Rows {
			b := booking{key: true, group: space, name: row.Key}
			got[b.id()] = append(got[b.id()], row.Value)
		}
		s.judge(a, got, func(b *booking) bool { return b.group == space })
		if err := s.checkCachedKey(i, space); err != nil {
			return err
		}
	}
	return nil
}

// checkCachedKey reads the same key at each check. Unlike a listing, that read goes through the node's cache,
// which has to follow the moves, restores and repairs in between.
func (s *story) checkCachedKey(i int, space string) error {
	first := slices.IndexFunc(s.books.entries, func(b *booking) bool { return b.key && b.group == space })
	if first < 0 {
		return nil
	}
	key := s.books.entries[first]
	a := s.read(i, "one key", "/kv/v1/"+space+"/"+key.name, "")
	got := reading{}
	if a.code != http.StatusNotFound {
		if err := s.accept(a); err != nil {
			return err
		}
		got[key.id()] = []string{a.body}
	}
	s.judge(a, got, func(b *booking) bool { return b == key })
	return nil
}
