package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// storyChecks read at a node, and fail the test if an answer is wrong. They return an error if the node gives none.
var storyChecks = []func(s *story, i int) error{(*story).checkSamples, (*story).checkKeys}

// check runs all checks at a node, and ends the story at a wrong answer.
func (s *story) check(i int) (err error) {
	for _, check := range storyChecks {
		err = errors.Join(err, check(s, i))
	}
	if s.t.Failed() {
		s.note("n%d has the map %s", i, s.describe(i))
		s.t.FailNow()
	}
	return err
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

// glance wants no wrong answer from a node that has heard of the recipe. It needs no answer.
func (s *story) glance() {
	if next := s.successor; next != nil && next.serves && s.member(next.near) != nil {
		s.within(5*time.Second, func() bool { return s.check(next.near) == nil })
	}
}

// answer decodes a successful response. Any other than 503 fails the test.
func (s *story) answer(i int, path string, into any) error {
	r := s.get(i, path)
	if r.code == http.StatusOK {
		return json.Unmarshal([]byte(r.body), into)
	}
	if r.code == http.StatusNotFound && strings.HasPrefix(path, "/kv/") {
		return nil
	}
	if r.code != 0 && r.code != http.StatusServiceUnavailable {
		s.t.Errorf("WRONG: status %d at n%d for %s: %.400s", r.code, i, path, r.body)
	}
	return fmt.Errorf("n%d: %.400s", i, r)
}

func (s *story) judge(i int, what string, got reading, covers func(*booking) bool) {
	for kind, ids := range s.books.compare(got, covers) {
		s.t.Errorf("WRONG: %s %s at n%d: %d, such as %s", what, kind, i, len(ids), strings.Join(ids[:min(len(ids), 3)], ", "))
	}
}

// checkSamples reads all samples. It also has the shards count them, because one node merges what two have.
func (s *story) checkSamples(i int) error {
	var raw, counted struct {
		Data struct {
			Result []struct {
				Metric struct{ G, I string }
				Value  [2]any
				Values [][2]any
			}
		}
	}
	now := time.Now()
	if err := s.answer(i, instant("m[10d]", now), &raw); err != nil {
		return err
	}
	got, counts := reading{}, map[string]int{}
	for _, series := range raw.Data.Result {
		for _, point := range series.Values {
			b := booking{group: series.Metric.G, name: series.Metric.I, time: int64(math.Round(point[0].(float64) * 1000))}
			got[b.id()] = append(got[b.id()], point[1].(string))
			counts[b.group]++
		}
	}
	s.judge(i, "samples", got, func(b *booking) bool { return !b.key })
	if err := s.answer(i, instant("sum by (g) (count_over_time(m[10d]))", now), &counted); err != nil {
		return err
	}
	for _, sum := range counted.Data.Result {
		if want := fmt.Sprint(counts[sum.Metric.G]); sum.Value[1] != want {
			s.t.Errorf("WRONG: samples miscounted at n%d: %s has %s, and the shards count %v", i, sum.Metric.G, want, sum.Value[1])
		}
	}
	if len(counted.Data.Result) != len(counts) {
		s.t.Errorf("WRONG: samples miscounted at n%d: there are %v, and the shards count %v", i, counts, counted.Data.Result)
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
		if err := s.answer(i, "/kv/v1/"+space+"?limit=1000", &page); err != nil {
			return err
		}
		got := reading{}
		for _, row := range page.Rows {
			b := booking{key: true, group: space, name: row.Key}
			got[b.id()] = append(got[b.id()], row.Value)
		}
		s.judge(i, "keys", got, func(b *booking) bool { return b.group == space })
	}
	return nil
}
