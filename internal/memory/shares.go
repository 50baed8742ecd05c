package memory

import (
	"context"
	"slices"
	"time"
)

// Shares of a node's limit, in percent.
const (
	// RequestsPercent is what requests may hold when the series fill their share.
	RequestsPercent = PoolPercent - SeriesPercent - CachesPercent
	// growthPercent stays free for the series that arrive while a large request runs.
	growthPercent = 5
)

const (
	// fitEvery is how often the caches follow the series.
	fitEvery = 200 * time.Millisecond
	// fitBytes is by how much requests grow before the caches follow at once.
	fitBytes = 4 << 20
	// fitSteps is how many sizes the caches have. A change costs them some work.
	fitSteps = 64
)

// Shrinkable is a cache that gives its memory to series and requests.
type Shrinkable struct {
	// BytesMax is its size while the pool has room.
	BytesMax int64
	// Resize sets its size, and drops what exceeds that.
	Resize func(bytes int64)
	// Wanted returns how much of BytesMax it has use for; nil: all. The other caches do not
	// shrink for the rest.
	Wanted func() int64
}

// sizeAt returns the size of a cache at so many of fitSteps.
func (c Shrinkable) sizeAt(steps int64) int64 { return c.BytesMax / fitSteps * steps }

// stepsWithin returns the most steps at which the caches together hold no more than room.
// A cache that wants little counts only for that, until its size falls below it.
func stepsWithin(room int64, caches []Shrinkable) int64 {
	wanted := make([]int64, len(caches))
	for i, c := range caches {
		wanted[i] = c.BytesMax
		if c.Wanted != nil {
			wanted[i] = c.Wanted()
		}
	}
	for steps := int64(fitSteps); steps > 0; steps-- {
		var held int64
		for i, c := range caches {
			held += min(wanted[i], c.sizeAt(steps))
		}
		if held <= room {
			return steps
		}
	}
	return 0
}

// Room returns what the series leave to requests now, borrowed bytes included.
func (b *Budget) Room() int64 {
	p := b.options.Pool
	if p == nil {
		return b.limit
	}
	return max(p.Part(PoolPercent-CachesPercent-growthPercent)-p.SeriesBytes(), p.Part(RequestsPercent))
}

// limitLocked returns what requests may hold now.
func (b *Budget) limitLocked() int64 { return min(b.limit+b.borrowed, b.Room()) }

// CacheRoom returns what series and requests leave to the caches now.
func (b *Budget) CacheRoom() int64 {
	p := b.options.Pool
	return max(p.Part(PoolPercent-growthPercent)-p.SeriesBytes()-b.Bytes(), p.Part(CachesPercent))
}

// Shares says how a node divides its limit now.
type Shares struct {
	LimitBytes       int64     `json:"limitBytes"`
	Source           string    `json:"source"` // of the limit
	SeriesBytes      int64     `json:"seriesBytes"`
	SeriesMaxBytes   int64     `json:"seriesMaxBytes"`
	RequestRoomBytes int64     `json:"requestRoomBytes"`
	CacheRoomBytes   int64     `json:"cacheRoomBytes"`
	Series           []Holding `json:"series"`
}

// Holding is what one Holder has charged.
type Holding struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
}

// Shares describes the pool, whose limit comes from source.
func (b *Budget) Shares(source string) Shares {
	p := b.options.Pool
	s := Shares{
		LimitBytes: p.Limit(), Source: source, SeriesBytes: p.SeriesBytes(), SeriesMaxBytes: p.SeriesMax(),
		RequestRoomBytes: b.Room(), CacheRoomBytes: b.CacheRoom(), Series: []Holding{},
	}
	for _, h := range p.Holders() {
		s.Series = append(s.Series, Holding{h.Name(), h.Bytes()})
	}
	return s
}

// AddCaches has Run keep caches within CacheRoom. It is called before Run.
func (b *Budget) AddCaches(caches ...Shrinkable) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.caches = append(b.caches, caches...)
}

// Run resizes the caches, all by the same factor, until ctx ends. It also admits the requests
// for which a flush has made room.
func (b *Budget) Run(ctx context.Context) error {
	b.mu.Lock()
	caches := slices.Clone(b.caches)
	b.mu.Unlock()
	// A setting may exceed all the room there can be. Such a cache would overrun it between two ticks.
	roomMax := b.options.Pool.Part(PoolPercent - growthPercent)
	for i, c := range caches {
		if c.BytesMax > roomMax {
			caches[i].BytesMax = roomMax
			c.Resize(roomMax)
		}
	}
	tick := time.NewTicker(fitEvery)
	defer tick.Stop()
	for steps := int64(fitSteps); ; {
		if fit := stepsWithin(b.CacheRoom(), caches); fit != steps {
			steps = fit
			for _, c := range caches {
				c.Resize(c.sizeAt(steps))
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-b.grown:
		case <-tick.C:
			b.mu.Lock()
			b.admitLocked()
			b.mu.Unlock()
		}
	}
}

// publishLocked tells Bytes and Run what is granted.
func (b *Budget) publishLocked() {
	if before := b.total.Swap(b.granted); b.granted/fitBytes > before/fitBytes {
		select {
		case b.grown <- struct{}{}:
		default:
		}
	}
}
