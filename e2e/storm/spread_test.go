//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// regionDoors write data that has copies without a common log: in both regions, or at three nodes.
var regionDoors = []func(*storm) *door{
	spreadSamplesDoor, spreadHistoryDoor, sharedKeysDoor, sharedCounterDoor, homeDoor, sharedRedisDoor, quorumKeysDoor, quorumCounterDoor,
}

// spread is numbered writes that reach some nodes late. A region has its own writes at once, and those of the
// other region in the end. Each region also deletes some writes of the other one.
type spread struct {
	s *storm
	// shelves has one shelf for each region that writes.
	shelves map[string]shelf
	ledgers map[string]*ledger
	// remove deletes a write; nil: there are no deletions.
	remove func(ctx context.Context, n *node, origin string, id int) error

	mu      sync.Mutex
	removed map[string]map[int]removal // by origin
}

// removal is a deletion that was sent.
type removal struct {
	region       string
	acknowledged time.Time // zero: it may have happened
}

func newSpread(s *storm, shelfOf func(origin string) shelf, origins ...string) *spread {
	p := &spread{s: s, shelves: map[string]shelf{}, ledgers: map[string]*ledger{}, removed: map[string]map[int]removal{}}
	for _, origin := range origins {
		p.shelves[origin] = shelfOf(origin)
		p.ledgers[origin] = &ledger{wavers: p.shelves[origin].wavers}
		p.removed[origin] = map[int]removal{}
	}
	return p
}

func (p *spread) door(name string, every time.Duration) *door {
	return &door{name: name, every: every, crosses: true, write: p.write, read: p.read, verify: p.verify, judge: p.judge}
}

// origin returns whose ledger has the writes of a region.
func (p *spread) origin(region string) string {
	if p.ledgers[region] == nil {
		return nearRegion
	}
	return region
}

func (p *spread) write(ctx context.Context, n *node) error {
	own := p.origin(n.region)
	err := p.ledgers[own].write(func(id int) error { return p.shelves[own].put(ctx, n, id) })
	if err != nil || p.remove == nil || rand.IntN(3) > 0 {
		return err
	}
	return p.removeOne(ctx, n, p.origin(otherRegion(n.region)))
}

// removeOne deletes an acknowledged write that the node has. A deletion need not remove any other.
func (p *spread) removeOne(ctx context.Context, n *node, origin string) error {
	l := p.ledgers[origin]
	found, err := p.shelves[origin].list(ctx, n, l.newestPage()*pageSize)
	if err != nil || len(found) == 0 {
		return err
	}
	id := found[rand.IntN(len(found))]
	p.mu.Lock()
	_, sent := p.removed[origin][id]
	if sent || !l.isAcknowledged(id) {
		p.mu.Unlock()
		return nil
	}
	p.removed[origin][id] = removal{region: n.region}
	p.mu.Unlock()
	if err := p.remove(ctx, n, origin, id); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removed[origin][id] = removal{n.region, time.Now()}
	return nil
}

func (p *spread) read(ctx context.Context, n *node) error {
	origin := p.origin([]string{nearRegion, farRegion}[rand.IntN(2)])
	return mayLag(p.readPage(ctx, n, origin, p.ledgers[origin].newestPage(), time.Now()))
}

func (p *spread) verify(ctx context.Context, n *node, asOf time.Time) error {
	for origin, l := range p.ledgers {
		for page := range l.size()/pageSize + 1 {
			err := p.readPage(ctx, n, origin, page, asOf)
			if n.region == "" { // nobody brings a restored node forward
				err = mayLag(err)
			}
			if err != nil {
				return fmt.Errorf("of %s: %w", origin, err)
			}
		}
	}
	return nil
}

// errLags marks an answer that lacks what may still be on its way.
var errLags = errors.New("the node lags")

func mayLag(err error) error {
	if errors.Is(err, errLags) {
		return nil
	}
	return err
}

// lacking turns the lack of what a region has acknowledged into a lag, unless the node has to have that at once.
// The backup of a keyspace with copies has only one of them.
func lacking(err error, n *node, region string, quorum bool) error {
	atOnce := n.region == region || n.region == "" && region == nearRegion && !quorum
	if err == nil || atOnce && !n.spare.Load() {
		return err
	}
	return fmt.Errorf("%w: %s", errLags, err.Error())
}

func (p *spread) readPage(ctx context.Context, n *node, origin string, page int, asOf time.Time) error {
	from := page * pageSize
	to := from + pageSize
	sh := p.shelves[origin]
	found, err := sh.list(ctx, n, from)
	if err != nil {
		return err
	}
	var undeleted error
	p.mu.Lock()
	for id := from; id < to; id++ {
		r, sent := p.removed[origin][id]
		switch {
		case !sent:
		case !slices.Contains(found, id):
			found = append(found, id) // the ledger knows no deletions
		case !r.acknowledged.IsZero() && r.acknowledged.Before(asOf) && !isWrong(undeleted):
			undeleted = lacking(wrongf("write %d was deleted at %s, and is there", id, clock(r.acknowledged)), n, r.region, sh.wavers)
		}
	}
	p.mu.Unlock()
	if err := p.ledgers[origin].compare(found, from, to, time.Time{}); err != nil {
		return err
	}
	missing := lacking(p.ledgers[origin].compare(found, from, to, asOf), n, origin, sh.wavers)
	if missing == nil || isWrong(undeleted) {
		return undeleted
	}
	return missing
}

func (p *spread) judge() string {
	var figures []string
	for origin, l := range p.ledgers {
		figures = append(figures, fmt.Sprintf("of %s %s, and %d deletions sent", origin, l.close(), len(p.removed[origin])))
	}
	slices.Sort(figures)
	return strings.Join(figures, "; ")
}

// spreadSamples gives each region series of its own.
func spreadSamples(s *storm, metric string, width int, begin time.Time, step time.Duration) *spread {
	return newSpread(s, func(origin string) shelf {
		sh := s.block(metric+origin, width, 2, begin, step)
		list := sh.list
		sh.list = func(ctx context.Context, n *node, from int) ([]int, error) {
			found, err := list(ctx, n, from)
			// A gap is copied series by series, so a write in part counts as a missing one.
			return slices.DeleteFunc(found, func(id int) bool { return id < 0 }), err
		}
		return sh
	}, nearRegion, farRegion)
}

func spreadSamplesDoor(s *storm) *door {
	return spreadSamples(s, "storm_recent_", 5, time.Now().Add(-time.Hour), time.Millisecond).door("samples of regions", 500*time.Millisecond)
}

// spreadHistoryDoor writes a day long ago, which a copy of only the time of a gap would miss.
func spreadHistoryDoor(s *storm) *door {
	begin := time.Now().Truncate(24 * time.Hour).Add(-20 * 24 * time.Hour)
	return spreadSamples(s, "storm_old_", 50, begin, time.Second).door("history of regions", 3*time.Second)
}

// spreadKeys gives the keys of each origin a prefix.
func spreadKeys(s *storm, space string, wavers bool, origins ...string) *spread {
	p := newSpread(s, func(origin string) shelf {
		return shelf{wavers: wavers, list: listKeys(space, origin), put: func(ctx context.Context, n *node, id int) error {
			_, err := n.call(ctx, http.MethodPut, "/kv/v1/"+space+"/"+origin+keyOf(id), content(id, smallSize))
			return err
		}}
	}, origins...)
	p.remove = func(ctx context.Context, n *node, origin string, id int) error {
		_, err := n.call(ctx, http.MethodDelete, "/kv/v1/"+space+"/"+origin+keyOf(id), "")
		return err
	}
	return p
}

const bothRegions = `"regions":["` + nearRegion + `","` + farRegion + `"]`

func sharedKeysDoor(s *storm) *door {
	d := spreadKeys(s, "shared", false, nearRegion, farRegion).door("shared keys", 500*time.Millisecond)
	d.prepare = declare("shared", "{"+bothRegions+"}")
	return d
}

// homeDoor has the far region pass its writes to the cluster, and read each at once.
func homeDoor(s *storm) *door {
	p := spreadKeys(s, "homed", false, nearRegion)
	p.remove = nil
	sh := p.shelves[nearRegion]
	put := sh.put
	sh.put = func(ctx context.Context, n *node, id int) error {
		if err := put(ctx, n, id); err != nil {
			return err
		}
		if _, err := n.call(ctx, http.MethodGet, "/kv/v1/homed/"+nearRegion+keyOf(id), ""); isWrong(err) {
			return err
		}
		return nil
	}
	p.shelves[nearRegion] = sh
	d := p.door("keys with a home", 700*time.Millisecond)
	d.prepare = declare("homed", "{"+bothRegions+`,"home":"`+nearRegion+`"}`)
	d.passes = true
	return d
}

func sharedRedisDoor(s *storm) *door {
	pool := newRedisPool(s)
	send := func(ctx context.Context, n *node, _ int, args []string) (string, error) {
		reply, err := pool.do(ctx, n, words("SELECT 4"), args)
		if err != nil && strings.Contains(err.Error(), "-TRYAGAIN") {
			err = fmt.Errorf("%w: %w", errRefused, err)
		}
		return reply, err
	}
	p := newSpread(s, func(origin string) shelf {
		return redisShelf(func(id int) string { return origin + keyOf(id) }, send)
	}, nearRegion, farRegion)
	p.remove = func(ctx context.Context, n *node, origin string, id int) error {
		_, err := send(ctx, n, id, []string{"DEL", origin + keyOf(id)})
		return err
	}
	d := p.door("replicated Redis", 700*time.Millisecond)
	d.prepare = declare("redis:4", "{"+bothRegions+"}")
	d.breaks = func(err error) bool { // A refusal can come before the connection closes.
		return closed(err) || strings.HasSuffix(err.Error(), "another node accepts writes")
	}
	return d
}

const quorumSpace = "voted"

// quorumKeysDoor expects each acknowledged write and deletion in each later read, at any node of the cluster.
func quorumKeysDoor(s *storm) *door {
	p := spreadKeys(s, quorumSpace, true, nearRegion)
	d := p.door("keys of a quorum", 500*time.Millisecond)
	d.crosses = false
	d.prepare = declare(quorumSpace, `{"copies":3,"w":2,"r":2}`)
	return d
}

func sharedCounterDoor(*storm) *door {
	c := &tally{space: "shared"}
	return &door{name: "shared counter", every: 500 * time.Millisecond, crosses: true, write: c.write, read: c.read, verify: c.verify}
}

func quorumCounterDoor(*storm) *door {
	c := &tally{space: quorumSpace}
	return &door{name: "counter of a quorum", every: 700 * time.Millisecond, write: c.write, read: c.read, verify: c.verify}
}

// tally is a counter. The cluster adds to its lower half and the far region to its upper half, so each half lies
// between the acknowledged and the attempted increments of one region.
type tally struct {
	space string

	mu           sync.Mutex
	attempted    [2]int         // and not refused
	acknowledged [2][]time.Time // in order
}

const halfBits = 32

var regionOfHalf = [2]string{nearRegion, farRegion}

func (c *tally) write(ctx context.Context, n *node) error {
	half := slices.Index(regionOfHalf[:], n.region)
	c.mu.Lock()
	c.attempted[half]++
	c.mu.Unlock()
	_, err := n.call(ctx, http.MethodPost, "/kv/commands/"+c.space, fmt.Sprintf(`["INCRBY","count",%d]`, 1<<(half*halfBits)))
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.acknowledged[half] = append(c.acknowledged[half], time.Now())
	} else if errors.Is(err, errRefused) {
		c.attempted[half]--
	}
	return err
}

func (c *tally) read(ctx context.Context, n *node) error {
	return mayLag(c.verify(ctx, n, time.Now()))
}

func (c *tally) verify(ctx context.Context, n *node, asOf time.Time) (lag error) {
	r, err := n.call(ctx, http.MethodGet, "/kv/v1/"+c.space+"/count", "")
	if r.status == http.StatusNotFound {
		r.body = "0"
	} else if err != nil {
		return err
	}
	sum, err := strconv.Atoi(r.body)
	if err != nil {
		return wrongf("the counter is %.60q", r.body)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for half, region := range regionOfHalf {
		got := sum >> (half * halfBits) & (1<<halfBits - 1)
		if got > c.attempted[half] {
			return wrongf("the counter has %d increments of %s, which has attempted %d", got, region, c.attempted[half])
		}
		if times := c.acknowledged[half]; got < len(times) && times[got].Before(asOf) {
			err = wrongf("the counter has %d increments of %s, and another was acknowledged at %s", got, region, clock(times[got]))
			if err = lacking(err, n, region, c.space == quorumSpace); isWrong(err) {
				return err
			}
			if n.region != "" { // nobody brings a restored node forward
				lag = err
			}
		}
	}
	return lag
}
