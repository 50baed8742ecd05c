package redis

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// A replica keeps a key until its master deletes it, but the target expires keys by its own clock.
// So a command that arrives late can miss a key that the source still had, such as a session that it
// prolongs. A key is in doubt if a command named it after its expiry time, or together with a key in
// doubt, or was refused. The follower copies such a key again. A needless doubt costs only that copy.

// Expiry times with a meaning of their own.
const (
	givenUp    = -1            // the key is reported as lost
	onlyFields = math.MaxInt64 // the key does not expire, but fields of it may
)

// doubts knows which keys may differ from the source's. Reset and setField take a nil receiver.
type doubts struct {
	expiries []map[uint64]int64 // by database, then by the hash of a key or of a field
	keys     map[key]bool
}

func newDoubts(databases int) *doubts {
	d := &doubts{keys: map[key]bool{}}
	for range databases {
		d.expiries = append(d.expiries, map[uint64]int64{})
	}
	return d
}

func (k key) hash() uint64                  { return xxh3.HashString(k.name) }
func (k key) fieldHash(field []byte) uint64 { return xxh3.HashSeed(field, k.hash()) }

func (d *doubts) has(database int) bool {
	return d != nil && database >= 0 && database < len(d.expiries)
}

// reset follows a change that decides the whole key.
func (d *doubts) reset(k key, expires int64) {
	if d.has(k.database) {
		delete(d.keys, k)
		d.setExpiry(k.database, k.hash(), expires)
	}
}

func (d *doubts) setField(k key, field []byte, expires int64) {
	if !d.has(k.database) {
		return
	}
	d.setExpiry(k.database, k.fieldHash(field), expires)
	if expires != 0 && d.expiry(k) == 0 {
		d.setExpiry(k.database, k.hash(), onlyFields)
	}
}

func (d *doubts) setExpiry(database int, hash uint64, expires int64) {
	if expires == 0 {
		delete(d.expiries[database], hash)
	} else {
		d.expiries[database][hash] = expires
	}
}

func (d *doubts) expiry(k key) int64 { return d.expiries[k.database][k.hash()] }

// judge takes a command that the target ran, or refused, between two times.
func (d *doubts) judge(c *command, keys []key, before, after int64) {
	suspect := func(k key) bool { return d.mayDiffer(c, k, after) }
	switch {
	case c.refusal == nil && (c.name == "del" || c.name == "unlink"):
		for _, k := range keys {
			d.reset(k, 0)
		}
	case c.refusal == nil && c.overwrites():
		d.reset(keys[0], c.expiry(before))
	case c.refusal != nil || slices.ContainsFunc(keys, suspect):
		for _, k := range keys {
			if d.expiry(k) != givenUp {
				d.keys[k] = true
			}
		}
	case len(keys) > 0:
		d.followExpiry(c, keys, c.expiry(before))
	default:
		d.followDatabases(c)
	}
}

func (d *doubts) mayDiffer(c *command, k key, now int64) bool {
	past := func(at int64) bool { return at != 0 && at <= now }
	switch at := d.expiry(k); {
	case d.keys[k] || past(at):
		return true
	case at == 0 || c.name == "hdel":
		return false
	case c.name == "rename", c.name == "renamenx", c.name == "copy", c.name == "move":
		return true // the copy brings the expiry times under the new name
	}
	expired := func(field []byte) bool { return past(d.expiries[k.database][k.fieldHash(field)]) }
	return c.name[0] == 'h' && slices.ContainsFunc(c.args[2:], expired)
}

func (d *doubts) followExpiry(c *command, keys []key, at int64) {
	k := keys[0]
	switch {
	case c.name == "hdel":
		for _, field := range c.args[2:] {
			d.setField(k, field, 0)
		}
	case at == 0: // An expiry time that was removed stays here.
	case c.name[0] == 'h':
		list := c.option(2, "fields")
		conditional := c.name == "hpexpireat" && list > 3 // some fields may have kept their time
		for i := list + 2; i < len(c.args); i++ {
			if old := d.expiries[k.database][k.fieldHash(c.args[i])]; !conditional || old == 0 || at < old {
				d.setField(k, c.args[i], at)
			}
			if c.name == "hsetex" {
				i++ // its value
			}
		}
	default:
		for _, k := range keys {
			d.setExpiry(k.database, k.hash(), at)
		}
	}
}

func (d *doubts) followDatabases(c *command) {
	switch a, b := int(c.args.number(1)), int(c.args.number(2)); {
	case c.name == "flushdb":
		clear(d.expiries[c.database])
	case c.name == "flushall":
		*d = *newDoubts(len(d.expiries))
	case c.name == "swapdb" && d.has(a) && d.has(b):
		d.expiries[a], d.expiries[b] = d.expiries[b], d.expiries[a]
		for k := range d.keys {
			if k.database == a || k.database == b {
				d.keys[key{a + b - k.database, k.name}] = true
			}
		}
	}
}

// command is one of the replication stream.
type command struct {
	name     string // in lower case
	args     scalars
	database int
	refusal  error // of the target
}

// option returns the place of a word from an argument on, or the number of arguments.
func (c *command) option(from int, word string) int {
	for i := from; i < len(c.args); i++ {
		if bytes.EqualFold(c.args[i], []byte(word)) {
			return i
		}
	}
	return len(c.args)
}

// overwrites reports whether the command is a SET whose result does not depend on the old value.
func (c *command) overwrites() bool {
	return c.name == "set" && (len(c.args) == 3 || len(c.args) == 5 && c.expiry(0) != 0)
}

// expiry returns the expiry time that the command sets, or 0. Only Redis 6 sends relative ones.
func (c *command) expiry(now int64) int64 {
	switch c.name {
	case "set":
		return expiryOption(c.args[3:], now)
	case "msetex":
		return expiryOption(c.args[2+2*c.args.number(1):], now)
	case "hsetex":
		return expiryOption(c.args[2:c.option(2, "fields")], now)
	case "restore":
		if c.args.number(2) == 0 || c.option(4, "absttl") < len(c.args) {
			return c.args.number(2)
		}
		return now + c.args.number(2)
	}
	return expiryIn(c.name, c.args.text(2), now)
}

func expiryOption(options scalars, now int64) int64 {
	for i := len(options) - 2; i >= 0; i-- {
		if at := expiryIn(strings.ToLower(string(options[i])), options[i+1], now); at != 0 {
			return at
		}
	}
	return 0
}

// expiryIn reads a time in the unit of a command or option. It returns 0 for any other word.
func expiryIn(word string, text []byte, now int64) int64 {
	switch word {
	case "pxat", "pexpireat", "hpexpireat":
		return number(text)
	case "exat", "expireat":
		return 1000 * number(text)
	case "px", "pexpire", "psetex":
		return now + number(text)
	case "ex", "expire", "setex":
		return now + 1000*number(text)
	}
	return 0
}
