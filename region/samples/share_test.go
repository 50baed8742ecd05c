package samples

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/region"
)

// federation is some regions that hear each other when a test says so.
type federation struct {
	t       *testing.T
	lines   map[string]map[string][]string
	sharing map[string]*Sharing
	peers   map[string][]string // nil: all others
	now     int64
}

var everyRegion = []string{"ap", "eu", "us"}

func newFederation(t *testing.T) *federation {
	f := &federation{t: t, lines: map[string]map[string][]string{}, sharing: map[string]*Sharing{}}
	for _, name := range everyRegion {
		f.lines[name] = map[string][]string{}
		f.sharing[name] = new(Sharing)
	}
	return f
}

func (f *federation) set(region, tenant, regions string) {
	f.lines[region][tenant] = strings.Fields(regions)
}

// hear has a region decide after the hellos of some others. Its sharing passes through the stored form.
func (f *federation) hear(region string, from ...string) {
	peers := slices.DeleteFunc(slices.Clone(everyRegion), func(name string) bool { return name == region })
	if f.peers != nil {
		peers = f.peers[region]
	}
	offers := map[string]offer{}
	for _, peer := range from {
		if peer != region && f.sharing[peer].Classes != nil {
			offers[peer] = f.sharing[peer].offerTo(region)
		}
	}
	f.now++
	row, err := json.Marshal(f.sharing[region].next(region, Policy{Peers: peers, Tenants: maps.Clone(f.lines[region])}, offers, f.now))
	if err == nil {
		f.sharing[region], err = decodeRow(row)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *federation) settle(regions ...string) {
	for range 4 {
		for _, name := range regions {
			f.hear(name, regions...)
		}
	}
}

func (f *federation) standing(from, to, tenant string) standing {
	return lookUp(f.sharing[from].Classes, classOf(tenant))[to]
}

// expect compares who sends a tenant to whom. A peer that gets no history has a question mark.
func (f *federation) expect(tenant, want string) {
	f.t.Helper()
	var got []string
	for _, from := range everyRegion {
		for _, to := range everyRegion {
			if !f.standing(from, to, tenant).Flows {
				continue
			}
			if got = append(got, from+">"+to); f.sharing[from].checkHistory(from, to, tenant) != nil {
				got[len(got)-1] += "?"
			}
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("%s flows %q, want %q", tenant, got, want)
	}
}

func TestAReaderNeedsAllHolders(t *testing.T) {
	f := newFederation(t)
	f.set("eu", "a", "eu us")
	f.set("us", "a", "eu us ap")
	f.set("ap", "a", "*")
	f.settle("us", "ap")
	f.expect("a", "")
	if why := f.sharing["us"].undecided("ap"); !strings.Contains(why, "eu") {
		t.Errorf("us waits for %q", why)
	}
	f.settle(everyRegion...)
	f.expect("a", "eu>us us>eu")
	f.set("ap", "a", "us ap") // A newcomer does not part two regions.
	f.settle(everyRegion...)
	f.expect("a", "eu>us us>eu")
	f.set("eu", "a", "eu") // Its samples are still at us.
	f.settle(everyRegion...)
	f.expect("a", "")
	f.set("eu", "a", "*")
	f.set("ap", "a", "*")
	f.settle(everyRegion...)
	f.expect("a", "ap>eu ap>us eu>ap eu>us us>ap us>eu")
	if back, first := f.standing("eu", "us", "a").Again, f.standing("eu", "ap", "a").Again; back <= 0 || first > 0 {
		t.Errorf("samples flow again since %d, and for the first time since %d", back, first)
	}
}

func TestANewcomerHasToNameAll(t *testing.T) {
	f := newFederation(t)
	f.set("us", "a", "*")
	f.set("ap", "a", "*")
	f.settle("us", "ap")
	f.expect("a", "ap>us us>ap")
	f.set("eu", "a", "eu us")
	f.settle(everyRegion...)
	f.expect("a", "ap>us us>ap")
}

// The regions are a chain, and each peers only with its neighbours.
func TestHistoryCarriesTheWordOfItsOrigin(t *testing.T) {
	f := newFederation(t)
	f.peers = map[string][]string{"eu": {"us"}, "us": {"eu", "ap"}, "ap": {"us", "sa"}, "sa": {"ap"}}
	f.lines["sa"] = map[string][]string{}
	f.sharing["sa"] = new(Sharing)
	for region := range f.peers {
		f.set(region, "a", "*")
	}
	reads := func(from, to string, want bool) {
		t.Helper()
		if why := f.sharing[from].checkHistory(from, to, "a"); !f.standing(from, to, "a").Flows || why == nil != want {
			t.Errorf("%s reads at %s: %+v, %q", to, from, f.standing(from, to, "a"), why)
		}
	}
	f.settle("us", "ap", "sa")
	f.set("eu", "a", "eu us ap")
	f.settle("eu", "us")
	reads("us", "ap", false) // It would pass them on before it has heard of eu.
	f.settle("eu", "us", "ap", "sa")
	reads("us", "ap", true)
	reads("ap", "us", true)
	reads("ap", "sa", false)
	f.set("eu", "a", "eu us ap sa")
	f.settle("eu", "us", "ap", "sa")
	reads("ap", "sa", true)
	reads("sa", "ap", true)
}

func TestALineOverridesTheStarWithoutABreakOrAName(t *testing.T) {
	f := newFederation(t)
	f.set("eu", "*", "eu us")
	f.set("us", "*", "*")
	f.set("eu", "secret", "eu")
	f.settle("eu", "us")
	f.set("eu", "open", "*")
	f.settle("eu", "us")
	f.expect("secret", "")
	f.expect("open", "eu>us us>eu")
	f.expect("other", "eu>us us>eu")
	told, err := json.Marshal(f.sharing["eu"].offerTo("us"))
	if again := f.standing("eu", "us", "open").Again; err != nil || again > 0 || strings.Contains(string(told), "secret") {
		t.Errorf("a break at %d, or a name in %s: %v", again, told, err)
	}
}

func TestALostRegionKeepsOnlyTheHistoryFromANewOne(t *testing.T) {
	f := newFederation(t)
	f.set("eu", "a", "eu us")
	f.set("us", "a", "eu us")
	f.settle("eu", "us")
	f.set("us", "a", "us ap")
	f.set("ap", "a", "us ap")
	f.settle("us", "ap")
	f.expect("a", "eu>us")
	f.peers = map[string][]string{"us": {"ap"}, "ap": {"us"}}
	f.settle("us", "ap")
	f.expect("a", "ap>us eu>us us>ap?")
}

func TestAnOverruleHoldsForOneTenantUntilTheWriterReturns(t *testing.T) {
	f := newFederation(t)
	f.set("eu", "*", "eu us")
	f.set("us", "*", "*")
	f.set("ap", "*", "*")
	f.settle("eu", "us")
	f.peers = map[string][]string{"us": {"ap", "sa"}, "ap": {"us"}}
	f.settle("us", "ap")
	for writer, want := range map[string]error{"us": errNotOverruled, "ap": errNotOverruled, "typo": errNotOverruled, "eu": nil} {
		if _, err := f.sharing["us"].overrule("us", f.peers["us"], writer, classOf("a")); !errors.Is(err, want) {
			t.Errorf("%s: %v", writer, err)
		}
	}
	f.settle("us", "ap")
	f.expect("a", "ap>us eu>us us>ap")
	f.expect("b", "ap>us eu>us us>ap?")
	for _, holder := range []string{"us", "ap"} {
		if err := f.sharing[holder].checkHistory(holder, "sa", "a"); !errors.Is(err, region.ErrWithheld) {
			t.Errorf("the history of %s for a later region: %v", holder, err)
		}
	}
	f.peers = nil
	f.settle(everyRegion...)
	if f.sharing["eu"].ledger(classOf("a"))["eu"].Names("ap") {
		t.Error("eu has adopted the overrule")
	}
	if is := f.standing("eu", "us", "a"); is.Flows && !is.Behind && f.sharing["us"].checkHistory("us", "ap", "a") == nil {
		t.Error("new samples of eu reach ap")
	}
}

func TestOnlyAnExceptionFromTheStarTellsAHash(t *testing.T) {
	f := newFederation(t)
	expect := func(told, warned bool) {
		t.Helper()
		f.settle("eu", "us")
		h, _ := json.Marshal(f.sharing["eu"].helloTo("us", nil, f.now))
		if strings.Contains(string(h), classOf("secret")) != told || f.sharing["eu"].hints("us", "secret") != warned {
			t.Errorf("want a hash: %v, and a warning: %v, of %s", told, warned, h)
		}
	}
	f.set("us", "*", "*")
	f.set("eu", "open", "*")
	f.set("eu", "secret", "eu")
	expect(false, false)
	f.set("eu", "*", "*")
	expect(true, true)
	f.set("us", "secret", "eu")
	expect(true, false)
}

func TestTheSharingOfRelease030IsRead(t *testing.T) {
	const row = `{"lines":{"*":["ap","eu","us"]},"waits":{"us":""},"offers":{"us":{"settled":true,"lines":{"*":` +
		`{"regions":["ap","eu","us"],"admitted":true,"origins":{"ap":["eu","us"]}}}}},"classes":{"*":{"us":` +
		`{"allows":["ap","eu","us"],"origins":{"ap":["eu","us"]},"admitted":true,"flows":true,"again":-1}}}}`
	s, err := decodeRow([]byte(row))
	if err != nil {
		t.Fatal(err)
	}
	s = s.next("eu", Policy{Peers: []string{"ap", "us"}, Tenants: s.Lines}, s.Offers, 10)
	is := s.Classes[everyone]["us"]
	if !is.Flows || is.Behind || is.Again != -1 {
		t.Errorf("got %+v", s)
	}
}

func TestTheSlowestShardCounts(t *testing.T) {
	of := func(since, through int64) reported {
		return reported{Report: Report{Queues: map[string]forward.Progress{"us": {Since: since, Through: through}}}}
	}
	if got := joinQueues([]reported{of(1, 8), of(3, 9)}, "us"); *got != (forward.Progress{Since: 3, Through: 8}) {
		t.Errorf("two shards have delivered %+v", got)
	}
	if got := joinQueues([]reported{of(1, 8), {}}, "us"); got != nil {
		t.Errorf("a silent shard has delivered %+v", got)
	}
}

func TestAGapOutlastsItsShard(t *testing.T) {
	of := func(since int64) reported {
		return reported{Report: Report{Queues: map[string]forward.Progress{"us": {Since: since, Through: 9}}}}
	}
	leader := &Service{reports: map[placement.Number]reported{2: of(5)}}
	stored := leader.latestSince(nil, []string{"us"})
	later := Sharing{Since: new(Service).latestSince(stored, []string{"us"})}
	if got := later.helloTo("us", []reported{of(1)}, 10).Progress; got.Since != 5 {
		t.Errorf("without the shard, the next leader tells %+v", got)
	}
}

// One region hears of the other's admission first, and must not count the samples that the other still skips.
func TestABreakLastsUntilTheSenderSends(t *testing.T) {
	f := newFederation(t)
	f.set("us", "a", "*")
	for _, regions := range []string{"*", "eu"} {
		f.set("eu", "a", regions)
		f.settle("eu", "us")
	}
	f.set("eu", "a", "*")
	f.hear("eu", "us")
	f.hear("us", "eu")
	f.expect("a", "us>eu")
	if again := lookUp(f.sharing["eu"].helloTo("us", nil, f.now).Again, classOf("a")); again != f.now {
		t.Errorf("at %d, eu tells that it sends since %d", f.now, again)
	}
}

func TestARequestThatIsTooLargeForTheLinkIsHalved(t *testing.T) {
	if _, err := new(Service).Write(t.Context(), "us", forward.Batch{Body: make([]byte, bodyBytesMax+1)}); !errors.Is(err, forward.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

// dropLedgers makes s a row of release 0.3.0, which has each region's line in its standing.
func dropLedgers(s *Sharing) {
	for class, standings := range s.Classes {
		for name, is := range standings {
			is.Allows = s.Ledgers[class][name].Regions
			standings[name] = is
		}
	}
	s.Ledgers = nil
}

// Release 0.3.0 has stored the row without its ledgers, and so without their versions.
func TestAFormerLeaderBringsNoWiderLineBack(t *testing.T) {
	f := newFederation(t)
	f.now = 1 << 40
	for _, region := range everyRegion {
		f.set(region, "a", "*")
	}
	f.settle(everyRegion...)
	f.set("eu", "a", "eu us")
	f.settle("eu", "us")
	dropLedgers(f.sharing["us"])
	f.sharing["us"].Offers["eu"].Lines[classOf("a")] = line{Regions: []string{"eu", "us"}, Admitted: true}
	f.settle("us", "ap")
	if err := f.sharing["us"].checkHistory("us", "ap", "a"); !errors.Is(err, region.ErrWithheld) {
		t.Errorf("the history for ap: %v", err)
	}
	f.set("eu", "a", "*")
	f.settle(everyRegion...)
	f.expect("a", "ap>eu ap>us eu>ap eu>us us>ap us>eu")
}

// Release 0.3.0 has noted the line of a region that is no peer only among the origins.
func TestAFormerLeaderCanNarrowTheLineOfAFarRegion(t *testing.T) {
	f := newFederation(t)
	f.peers = map[string][]string{"eu": {"us"}, "us": {"eu", "ap"}, "ap": {"us"}}
	for _, region := range everyRegion {
		f.set(region, "*", "*")
	}
	f.settle(everyRegion...)
	s := f.sharing["ap"]
	dropLedgers(s)
	if !s.ledger(everyone).Has("eu") {
		t.Error("eu is forgotten")
	}
	s.Classes[everyone]["eu"] = standing{}
	s.Classes[everyone]["us"] = standing{Allows: []string{everyone}, Origins: origins{"eu": everyRegion}}
	if err := s.checkHistory("ap", "sa", everyone); !errors.Is(err, region.ErrWithheld) {
		t.Errorf("the history for sa: %v", err)
	}
}
