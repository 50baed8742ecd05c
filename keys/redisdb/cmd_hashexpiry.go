package redisdb

import (
	"cmp"

	"github.com/varve-db/varve/keys/redisdb/effect"
)

// What the commands on deadlines answer for a field.
const (
	fieldAbsent  = -2
	fieldUntimed = -1
	fieldSkipped = 0
	fieldChanged = 1
	fieldDeleted = 2
)

const errFieldCount = "ERR numfields should be greater than 0 and match the provided number of fields"

// fieldList reads FIELDS, a number and as many fields of stride arguments each. Before and behind
// them, option takes the other arguments from first on. It may be nil.
func (r *request) fieldList(first, stride int, option func(i int) (last int)) (fields [][]byte) {
	for i := first; i < len(r.args) && !r.failed(); i++ {
		switch {
		case fields == nil && r.option(&i, "fields", 1):
			n := stride * atMost(max(r.integer(i), 0), len(r.args))
			if !r.failIf(n == 0 || i+n >= len(r.args), errFieldCount) {
				fields = r.args[i+1:][:n]
				i += n
			}
		case option != nil:
			i = option(i)
		case fields != nil:
			r.fail(errFieldCount)
		default:
			r.fail(errSyntax)
		}
	}
	if r.failIf(fields == nil, errFieldCount) {
		return nil
	}
	return fields
}

// expireField gives a field a deadline, or deletes it if that has come. It returns the event.
func (r *request) expireField(c *collection, field []byte, at int64) (event string) {
	if at <= r.now() {
		c.delete(field)
		return "hdel"
	}
	c.setDeadline(field, at)
	return "hexpire"
}

func hexpire(unit timeUnit) func(*request) {
	return func(r *request) {
		c, event := r.lookupCollection(r.args[1], effect.Hash), ""
		at := r.expiry(2, unit, 0)
		var condition expiryCondition
		fields := r.fieldList(3, 1, func(i int) int {
			r.conditionOption(i, &condition)
			return i
		})
		r.checkCondition(condition)
		if c.exists() && r.failed() {
			return
		}
		r.Array(len(fields))
		for _, field := range fields {
			switch {
			case c.get(field) == nil:
				r.Int(fieldAbsent)
				continue
			case !condition.holds(c.deadline(field), at):
				r.Int(fieldSkipped)
				continue
			case at <= r.now():
				r.Int(fieldDeleted)
			default:
				r.Int(fieldChanged)
			}
			event = r.expireField(c, field, at)
		}
		if event != "" {
			c.announce(event)
		}
	}
}

// httl rounds up, as Redis does for fields but not for keys.
func httl(unit timeUnit) func(*request) {
	return func(r *request) {
		c, fields := r.readCollection(r.args[1], effect.Hash), r.fieldList(2, 1, nil)
		r.Array(len(fields))
		for _, field := range fields {
			switch at := c.deadline(field); {
			case c.get(field) == nil:
				r.Int(fieldAbsent)
			case at == 0:
				r.Int(fieldUntimed)
			default:
				millis := at - r.origin(unit)
				r.Int(millis/unit.millis + min(millis%unit.millis, 1))
			}
		}
	}
}

func hpersist(r *request) {
	c, fields := r.lookupCollection(r.args[1], effect.Hash), r.fieldList(2, 1, nil)
	r.Array(len(fields))
	changed := false
	for _, field := range fields {
		switch {
		case c.get(field) == nil:
			r.Int(fieldAbsent)
		case c.clearDeadline(field):
			r.Int(fieldChanged)
			changed = true
		default:
			r.Int(fieldUntimed)
		}
	}
	if changed {
		c.announce("hpersist")
	}
}

func hgetdel(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	r.getFields(c, r.fieldList(2, 1, nil), func(field []byte) string { return r.expireField(c, field, 0) })
}

func hgetex(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	var o lifetime
	fields := r.fieldList(2, 1, func(i int) int {
		r.failIf(!r.lifetimeOption(&i, &o, "persist"), errSyntax)
		return i
	})
	var at int64
	if o.timeAt != 0 {
		at = r.expiry(o.timeAt, o.unit, 0)
	}
	r.getFields(c, fields, func(field []byte) string {
		switch {
		case o.timeAt != 0:
			return r.expireField(c, field, at)
		case o.untimed && c.clearDeadline(field):
			return "hpersist"
		}
		return ""
	})
}

// getFields replies with each field, and then lets change work on it, which returns an event or "".
func (r *request) getFields(c *collection, fields [][]byte, change func(field []byte) string) {
	size := 0
	for _, field := range fields {
		size += len(c.get(field)) + bulkFramingBytes
	}
	r.Array(len(fields))
	if !r.failIf(size+r.replyBytes() > repeatedBytesMax, errReplySize) {
		r.Reserve(size)
	}
	if !r.checkReply() || c.exists() && r.failed() {
		return
	}
	event := ""
	for _, field := range fields {
		value := c.get(field)
		if r.value(value); value != nil {
			event = cmp.Or(change(field), event)
		}
	}
	if event != "" {
		c.announce(event)
	}
}

// hsetexOptions are the conditions of HSETEX on its key and on all its fields.
type hsetexOptions struct {
	lifetime
	keyAbsent, keyPresent, fieldsAbsent, fieldsPresent bool
}

func (r *request) hsetexOptions() (o hsetexOptions, pairs [][]byte) {
	pairs = r.fieldList(2, 2, func(i int) int {
		switch {
		case r.is(i, "nx"):
			o.keyAbsent = true
		case r.is(i, "xx"):
			o.keyPresent = true
		case r.is(i, "fnx"):
			o.fieldsAbsent = true
		case r.is(i, "fxx"):
			o.fieldsPresent = true
		default:
			r.failIf(!r.lifetimeOption(&i, &o.lifetime, "keepttl"), errSyntax)
		}
		return i
	})
	r.failIf(o.keyAbsent && o.keyPresent || o.fieldsAbsent && o.fieldsPresent, errSyntax)
	return o, pairs
}

func hsetex(r *request) {
	o, pairs := r.hsetexOptions()
	r.checkFieldNames(pairs)
	var at int64
	if o.timeAt != 0 {
		at = r.expiry(o.timeAt, o.unit, 0)
	}
	c := r.lookupCollection(r.args[1], effect.Hash)
	skip := r.failed() || o.keyAbsent && c.exists() || o.keyPresent && !c.exists()
	for i := 0; i < len(pairs) && !skip && (o.fieldsAbsent || o.fieldsPresent); i += 2 {
		skip = (c.get(pairs[i]) == nil) == o.fieldsPresent
	}
	if !r.flag(!skip) {
		return
	}
	c = r.ensure(c, r.args[1], effect.Hash)
	event := "hset"
	for i := 0; i < len(pairs); i += 2 {
		if c.putField(pairs[i], pairs[i+1], o.untimed || o.timeAt != 0); o.timeAt != 0 {
			event = r.expireField(c, pairs[i], at)
		}
	}
	if o.timeAt != 0 {
		r.db.notify('h', "hset", r.args[1])
	}
	c.announce(event)
}
