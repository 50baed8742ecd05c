package placement

import (
	"cmp"
	"fmt"

	"github.com/varve-db/varve/internal/terminal"
)

const (
	// fullPercent is how much of its disk, and of its memory for series and for Redis, a plan may give a node.
	fullPercent = 80
	// redisNewPercent holds for a new shard instead, so that a full cache can grow. A copy stops there.
	redisNewPercent = 90
	// keyBytesMin is the least that counts against a disk. An empty keyspace may measure a few blocks.
	keyBytesMin = 1 << 20
)

// judge describes a change, and refuses it if it overloads a shard that gets more than it would without it.
func (p *Planner) judge(m *Map, s *stock, given Set) (Plan, error) {
	plan := p.describe(m, s, given)
	for _, l := range plan.Loads {
		before := s.loads[l.Shard]
		if err := cmp.Or(p.judgeDisk(l, before), p.judgeMemory(l, before)); err != nil {
			return plan, err
		}
	}
	return plan, nil
}

func (p *Planner) judgeDisk(l, before Load) error {
	u := p.Usage[l.Shard]
	samples := l.Received > before.Received
	keys := l.KeyBytesReceived >= before.KeyBytesReceived+keyBytesMin
	switch disk := u.DiskUsed + l.Received + l.KeyBytesReceived; {
	case (samples || keys) && above(disk, u.DiskTotal):
		return fmt.Errorf("a disk of shard %d would be %d %% full, and the limit is %d %%: it would get %s of samples and %s of keys",
			l.Shard, disk*100/u.DiskTotal, fullPercent, size(l.Received), size(l.KeyBytesReceived))
	case samples && p.BytesMax > 0 && l.Bytes > p.BytesMax:
		return fmt.Errorf("shard %d would have %d bytes of samples, above the %d of retention.size", l.Shard, l.Bytes, p.BytesMax)
	}
	return nil
}

func (p *Planner) judgeMemory(l, before Load) error {
	u := p.Usage[l.Shard]
	percent := int64(fullPercent)
	if before.Shard == 0 { // A new shard relieves the others, unless it gets more series than any of them has.
		percent = redisNewPercent
		for _, other := range p.Usage {
			before.Series = max(before.Series, other.Series)
		}
	}
	switch {
	case l.Series > before.Series && above(l.Series, u.SeriesMax):
		return tooManySeries(l.Shard, l.Series, u.SeriesMax)
	case l.RedisBytes > before.RedisBytes && u.RedisBytesMax > 0 && l.RedisBytes > u.RedisBytesMax/100*percent:
		return fmt.Errorf("the keys do not fit: shard %d would have %s of the Redis Cluster database, above %d %% of the %s that it has "+
			"for them; raise redis.max-memory or the database's max-memory, delete keys, or add more shards",
			l.Shard, size(l.RedisBytes), percent, size(u.RedisBytesMax))
	}
	return nil
}

func tooManySeries(n Number, series, most int64) error {
	return fmt.Errorf("shard %d would have about %d series, above %d %% of the %d that fit its memory", n, series, fullPercent, most)
}

func above(used, most int64) bool { return most > 0 && used > most/100*fullPercent }

func size(bytes int64) string { return terminal.Bytes(uint64(bytes)) }
