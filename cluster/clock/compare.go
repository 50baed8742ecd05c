package clock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	// nodesMin is the size of the smallest shard in which a majority can outvote a clock.
	nodesMin = 3
	// answerMax bounds the round trip of a reading, and thereby its error.
	answerMax = 2 * time.Second
	lookEvery = time.Second
	// lonelyPause keeps two nodes that wait for a third from waking each other without rest.
	lonelyPause = 50 * time.Millisecond
	// driftMax is how far a corrected time may drift from the majority's, beyond the error of the reading.
	driftMax = 5 * time.Millisecond
)

// Shard is the nodes whose clocks count.
type Shard interface {
	// ShardAddresses returns the address of each node, including this one.
	ShardAddresses() []string
	// ReadClock returns the name of another node and the time of its machine. It fails for this node.
	ReadClock(ctx context.Context, address string) (name string, now time.Time, err error)
}

// answer is the reading of another machine's clock.
type answer struct {
	reading
	name      string
	roundTrip time.Duration
}

// Compare asks the other nodes for their time, unless an earlier comparison has found a majority.
// A node that starts calls it before it acts on the time. It returns within answerMax.
func (c *Clock) Compare(ctx context.Context, shard Shard) {
	if addresses := shard.ShardAddresses(); len(addresses) >= nodesMin && !c.decided.Load() {
		c.renew()
		c.lonely.Store(true)
		c.compare(ctx, shard, addresses)
	}
}

// Run keeps the time right until ctx ends. After its first majority it asks the other nodes only while the machine's
// clock is off, or while differs reports that some node has another time. It passes Skew to report each second.
func (c *Clock) Run(ctx context.Context, shard Shard, differs func() bool, report func(skew time.Duration)) {
	for {
		report(c.Skew())
		sleep.OnFor(ctx, c.jumped, lookEvery)
		switch addresses := shard.ShardAddresses(); {
		case ctx.Err() != nil:
			return
		case len(addresses) < nodesMin:
			c.release()
		case !c.renew() || differs() || c.lonely.Load():
			if c.compare(ctx, shard, addresses); c.lonely.Load() {
				sleep.For(ctx, lonelyPause)
			}
		}
	}
}

// compare asks all nodes at once. It ends with the first majority, so a dead node delays no start.
func (c *Clock) compare(ctx context.Context, shard Shard, addresses []string) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	results := make(chan *answer, len(addresses))
	for _, address := range addresses {
		asking.Go(func() { results <- ask(ctx, shard, address) })
	}
	var answers []answer
	for range addresses {
		one := <-results
		if one == nil || slices.ContainsFunc(answers, func(a answer) bool { return a.name == one.name }) {
			continue
		}
		answers = append(answers, *one)
		if c.followMajority(answers, len(addresses)/2+1) {
			c.decided.Store(true)
			c.lonely.Store(false)
			return
		}
	}
	c.lonely.Store(!c.decided.Load() && len(answers) < len(addresses)-1)
	c.goOnWithoutMajority(answers)
}

// ask returns nil unless the node answers in time. A process that was frozen finds answers that are long out of date.
func ask(ctx context.Context, shard Shard, address string) *answer {
	began := time.Now()
	name, wall, err := shard.ReadClock(ctx, address)
	roundTrip := time.Since(began)
	if err != nil || roundTrip > answerMax {
		return nil
	}
	return &answer{reading{wall.Round(0), began.Add(roundTrip / 2)}, name, roundTrip}
}

// followMajority takes the time on which a majority of the machines agree, and reports whether there is one.
func (c *Clock) followMajority(answers []answer, majority int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	machine := c.read()
	present := cmp.Or(c.anchor.Load(), &anchor{reading: machine})
	if 1+countNear(answers, machine, present.tolerance()) >= majority {
		c.anchor.Store(&anchor{reading: machine})
		return true
	}
	// The clock nearest to the present time comes first. Among three that is the median, and it stays the choice.
	distance := func(a answer) time.Duration { return a.aheadOf(present.reading).Abs() }
	slices.SortFunc(answers, func(a, b answer) int { return cmp.Compare(distance(a), distance(b)) })
	for _, a := range answers {
		if countNear(answers, a.reading, agreeMax) < majority {
			continue
		}
		right := a.reading
		if distance(a) <= a.roundTrip+driftMax { // The noise of the readings must not shake the time.
			right = present.reading
		}
		c.anchor.Store(&anchor{right, true})
		return true
	}
	return false
}

// goOnWithoutMajority keeps a correction, as a rolling restart needs. It returns to the machine's time
// if nodes answer and all of them contradict the correction.
func (c *Clock) goOnWithoutMajority(answers []answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	machine := c.read()
	present := c.anchor.Load()
	switch {
	case present == nil || present.skew(machine) == 0:
	case len(answers) > 0 && countNear(answers, present.reading, SkewMax) == 0:
		c.anchor.Store(&anchor{reading: machine})
	default:
		c.anchor.Store(&anchor{present.reading, true})
	}
}

func countNear(answers []answer, to reading, limit time.Duration) (count int) {
	for _, a := range answers {
		if a.aheadOf(to).Abs() <= limit {
			count++
		}
	}
	return count
}
