package redis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/varve-db/varve/model/hot"
	"github.com/varve-db/varve/model/space"
)

const (
	// hotKeysMax bounds the reply of HOTKEYS GET.
	hotKeysMax = 100
	// ratesMillis is how long the rates of a database are used before they are read again.
	ratesMillis = 100
)

// HotKey is a hot key of a database.
type HotKey struct {
	hot.Key
	Database int
}

// HotKeys returns the hot keys of all databases, hottest first.
func (s *Server) HotKeys() (keys []HotKey, err error) {
	_, err = s.Do(func() { keys = s.hotKeysLocked() })
	return keys, err
}

func (s *Server) hotKeysLocked() (keys []HotKey) {
	for n := range s.databases {
		for _, key := range s.set.DB(n).HotKeys(s.set.Now()) {
			keys = append(keys, HotKey{key, n})
		}
	}
	slices.SortStableFunc(keys, func(a, b HotKey) int { return cmp.Compare(b.PerSecond, a.PerSecond) })
	return keys
}

func (c *session) hotKeysGet([][]byte) {
	keys := c.server.hotKeysLocked()
	entries := make(array, min(len(keys), hotKeysMax))
	for i := range entries {
		entries[i] = pairs{"key", keys[i].Name, "db", keys[i].Database, "qps", int64(math.Round(keys[i].PerSecond))}
	}
	c.send(entries)
}

func (c *session) hotKeysReset([][]byte) {
	for n := range c.server.databases {
		c.server.set.DB(n).ResetHotKeys()
	}
	c.reply.OK()
}

// aboveRate counts a request to the selected database, or returns its refusal. A client is a
// user at an address, however many connections it has.
func (c *session) aboveRate() string {
	s := c.server
	d, now := &s.databases[c.database], s.set.Now()
	if uint64(now-d.ratesRead) >= ratesMillis && s.options.Rates != nil {
		d.rates, d.ratesRead = s.options.Rates(c.database), now
	}
	if d.rates == (hot.Rates{}) {
		return ""
	}
	host := c.about.address[:max(strings.LastIndexByte(c.about.address, ':'), 0)]
	refusal := d.limiter.Admit(space.Name(c.database), c.login.user+"@"+host, d.rates, s.options.Now())
	if refusal == nil {
		return ""
	}
	s.counters.limited++
	return "BUSY " + refusal.Error()
}
