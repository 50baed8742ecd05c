package twin

import (
	"hash/fnv"
	"slices"
	"strconv"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/osutil"
)

// Time passes in beats. Every interval is a multiple of a beat, and each beat has two parts:
//
//	0 s           5 s            18 s                               30 s
//	steps, stops  starts         scrapes and evaluations, in slots
//
// Elections and the discovery of targets take a random time. They end within the quiet first
// part, so they do not decide what is scraped or evaluated.
//
// Both sides take the instant of a scrape or an evaluation from a hash, which includes the
// machine's name and the temporary folder. The test salts each hash until the instant falls
// into the slot that the seed drew. So a seed gives the same order of events everywhere.
const (
	beat       = 30 * time.Second
	startsAt   = 5 * time.Second
	quietUntil = 18 * time.Second

	// Scrapes and evaluations take turns. The gap behind a slot covers a commit in a cluster.
	slotEvery = 250 * time.Millisecond
	slotWidth = 150 * time.Millisecond

	scrapeSlots = 12
	groupSlots  = 18
)

// slot is where in its interval something happens.
type slot struct{ interval, from time.Duration }

func (w *twins) drawSlot(interval time.Duration, index int) slot {
	beats := time.Duration(w.random.IntN(int(interval / beat)))
	return slot{interval, beats*beat + quietUntil + time.Duration(index)*slotEvery}
}

func (w *twins) drawScrapeSlot(interval time.Duration) slot {
	return w.drawSlot(interval, 2*w.random.IntN(scrapeSlots))
}

// drawGroupSlot hands out the slots in turn, so that no two groups run at once.
func (w *twins) drawGroupSlot(interval time.Duration) slot {
	for {
		w.groupsMade++
		s, free := w.drawSlot(interval, 2*(7*w.groupsMade%groupSlots)+1), true
		for _, g := range w.files.groups {
			free = free && g.slot.from%beat != s.from%beat
		}
		if free {
			return s
		}
	}
}

func (s slot) holds(hash uint64) bool {
	phase := time.Duration(hash % uint64(s.interval))
	return phase >= s.from && phase < s.from+slotWidth
}

// findSalt returns a number for which a group lies in its slot and on its shard, under each path of its file.
func (g *group) findSalt(identify func(salt string) (name string, paths []string)) string {
	// The loop runs about 100,000 times, so it reuses its labels.
	var identity labels.Labels
	scratch := labels.NewScratchBuilder(2)
	for n := 0; ; n++ {
		salt := strconv.Itoa(n)
		name, paths := identify(salt)
		fits := !slices.ContainsFunc(paths, func(path string) bool {
			scratch.Reset()
			scratch.Add("file", path)
			scratch.Add("name", name)
			scratch.Overwrite(&identity)
			return !g.slot.holds(identity.Hash())
		})
		if fits && (g.shard == 0 || g.shard == shardOfGroup(paths[0], name)) {
			return salt
		}
	}
}

// saltLabel is hashed with a target's other labels, but is not stored.
const saltLabel = "__tmp_salt"

// saltTarget returns a value of saltLabel for which a target lies in its slot, under each set of
// external labels.
func (s slot) saltTarget(target labels.Labels, url string) (string, error) {
	host, err := osutil.GetFQDN()
	if err != nil {
		return "", err
	}
	var servers []uint64
	for _, site := range sites {
		servers = append(servers, hashText(host+labels.FromStrings(siteLabel, site).String()))
	}
	// This loop is most of the test's own time, so it does not allocate much.
	var salted labels.Labels
	var text []byte
	sorted, scratch, h := labels.NewBuilder(target).Set(saltLabel, "0").Labels(), labels.NewScratchBuilder(0), fnv.New64a()
	var list []labels.Label
	sorted.Range(func(l labels.Label) { list = append(list, l) })
	salt := &list[slices.IndexFunc(list, func(l labels.Label) bool { return l.Name == saltLabel })].Value
	for n := 0; ; n++ {
		*salt = strconv.Itoa(n)
		scratch.Reset()
		for _, l := range list {
			scratch.Add(l.Name, l.Value)
		}
		scratch.Overwrite(&salted)
		text = strconv.AppendUint(text[:0], salted.Hash(), 10)
		if len(text) < 16 { // Prometheus would pad it.
			continue
		}
		text = append(text, url...)
		h.Reset()
		h.Write(text)
		if !slices.ContainsFunc(servers, func(server uint64) bool { return !s.holds(h.Sum64() ^ server) }) {
			return *salt, nil
		}
	}
}

func hashText(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

func sinceBeat() time.Duration { return time.Since(time.Now().Truncate(beat)) }

// sleep returns when d has passed and all other goroutines wait.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// sleepUntil waits for a moment of this beat.
func sleepUntil(moment time.Duration) { sleep(moment - sinceBeat()) }

// pass lets beats pass, of which the present one is the first.
func (w *twins) pass(beats int) {
	if sinceBeat() >= quietUntil {
		w.t.Fatalf("the step took until %s into its beat", sinceBeat())
	}
	for range beats {
		w.sendPair()
		w.renderPages()
		sleepUntil(beat)
	}
}

// settled returns the start of the beat for a time in its quiet part, where elections and discovery
// decide the instant. Other times stay as they are.
func settled(t time.Time) time.Time {
	if start := t.Truncate(beat); t.Sub(start) < quietUntil {
		return start
	}
	return t
}

func stamp(t time.Time) string { return t.UTC().Format("01-02 15:04:05.000") }
