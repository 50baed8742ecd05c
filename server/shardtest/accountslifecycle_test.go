package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/s3test"
)

// This file has the bucket of the stories that change settings. It obeys the lifecycle rules that Varve has printed last.

const storyBucketURL = "s3://" + s3test.Bucket + "/"

// lifecycleBook brings back the objects that a rule has removed, as a bucket with versions can.
type lifecycleBook []func()

// archiveReport has the parts of varve archive list that the stories read.
type archiveReport struct {
	Objects   struct{ Lost []string }
	Lifecycle struct {
		Rules []struct {
			Filter     struct{ Prefix string }
			Expiration struct{ Days int }
		}
	}
}

func (o *oldStore) auditArchive() archiveReport {
	var report struct{ Data archiveReport }
	o.must(json.Unmarshal([]byte(o.demand(o.leading(), http.MethodGet, archiveAuditPath, "").body), &report))
	return report.Data
}

var objectDay = regexp.MustCompile(`/(\d{8})T`)

// uploaded returns when a store that had lived through its past could first have uploaded an object.
func (o *oldStore) uploaded(key string) time.Time {
	date := objectDay.FindStringSubmatch(key)
	if date == nil {
		o.t.Fatalf("the object %s names no day", key)
	}
	day, err := time.Parse("20060102", date[1])
	o.must(err)
	return day.Add(aDay + 2*aDay) // The least archive.after counts from the end of the day.
}

func (o *oldStore) obeyLifecycle() {
	if o.promises.current.archivePrefix == "" {
		return
	}
	rules := o.auditArchive().Lifecycle.Rules
	if len(rules) == 0 {
		o.t.Fatal("WRONG: Varve prints no lifecycle rules")
	}
	before := len(o.lifecycle)
	for _, rule := range rules {
		lifetime := time.Duration(rule.Expiration.Days) * aDay
		for _, key := range o.bucket.Keys() {
			if lifetime > 0 && strings.HasPrefix(key, rule.Filter.Prefix) && time.Since(o.uploaded(key)) >= lifetime {
				o.lifecycle = append(o.lifecycle, o.bucket.Remove(key))
			}
		}
	}
	removed := len(o.lifecycle) - before
	o.note("the lifecycle rules %v remove %d objects, and leave %d", rules, removed, len(o.bucket.Keys()))
	o.reached["archive: a lifecycle rule removes an object"] += removed
	if removed > 0 { // No cache may hide a loss.
		o.interrupt(o.stop, time.Second)
	}
	if lost := o.auditArchive().Objects.Lost; len(lost) > 0 {
		o.t.Errorf("WRONG: the printed lifecycle rules have removed objects that Varve needs: %s", lost)
	}
}

// restoreObjects comes before each change of settings, because a longer retention makes removed days lost.
// The rules that Varve prints next remove the objects again.
func (o *oldStore) restoreObjects() {
	for _, restore := range o.lifecycle {
		restore()
	}
	o.lifecycle = nil
}

// placeArchive turns the archive on, or moves it as ARCHIVE.md says.
func (o *oldStore) placeArchive() {
	next := o.promises.current
	if next.size > 0 {
		next.size = 0
		o.apply(next)
	}
	from, to := next.archivePrefix, fmt.Sprint("varve", len(o.script))
	if from != "" {
		paused := next
		paused.archiveAfter = keptForever
		o.apply(paused)
	}
	old := o.bucket.Keys()
	for _, key := range old {
		o.bucket.Write(to+strings.TrimPrefix(key, from), o.bucket.Read(key))
	}
	next.archivePrefix = to
	o.apply(next)
	for _, key := range old {
		o.bucket.Remove(key)
	}
}
