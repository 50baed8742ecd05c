package memory

import "github.com/varve-db/varve/model/memory/effect"

func hset(r *request) { r.length(r.setFields()) }

func hmset(r *request) {
	r.setFields()
	r.OK()
}

func (r *request) setFields() (added int) {
	r.checkPairs(2)
	c := r.lookupCollection(r.args[1], effect.Hash)
	if r.failed() {
		return 0
	}
	c = r.ensure(c, r.args[1], effect.Hash)
	for i := 2; i < len(r.args); i += 2 {
		if c.put(r.args[i], r.args[i+1]) {
			added++
		}
	}
	c.announce("hset")
	return added
}

func hsetnx(r *request) {
	if c := r.lookupCollection(r.args[1], effect.Hash); r.flag(c.get(r.args[2]) == nil) {
		r.setField(c, r.args[3], "hset")
	}
}

func hincrby(r *request) {
	increment, c := r.integer(3), r.lookupCollection(r.args[1], effect.Hash)
	r.setField(c, r.addInteger(c.get(r.args[2]), increment, "ERR hash value is not an integer"), "hincrby")
}

func hincrbyfloat(r *request) {
	increment := parseExtended(r.args[3])
	if r.failIf(increment == nil, errNotFloat) || r.failIf(increment.IsInf(), "ERR value is NaN or Infinity") {
		return
	}
	c := r.lookupCollection(r.args[1], effect.Hash)
	sum := r.addExtended(c.get(r.args[2]), increment, "ERR hash value is not a float")
	r.setField(c, sum, "hincrbyfloat")
	r.Bulk(sum)
}

func (r *request) setField(c *collection, value []byte, event string) {
	if !r.failed() {
		c = r.ensure(c, r.args[1], effect.Hash)
		c.put(r.args[2], value)
		c.announce(event)
	}
}

func hget(r *request) { r.value(r.readCollection(r.args[1], effect.Hash).get(r.args[2])) }

func hstrlen(r *request) { r.length(len(r.readCollection(r.args[1], effect.Hash).get(r.args[2]))) }

func hmget(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	r.values(r.args[2:], c.get, c.get)
}

func hgetall(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	r.Map(c.len())
	for ref := range c.records {
		field, value := r.db.arena.Record(ref)
		r.Bulk(field)
		r.Bulk(value)
	}
}

func hkeys(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	r.Array(c.len())
	r.names(r.elements(c))
}

func hvals(r *request) {
	c := r.readCollection(r.args[1], effect.Hash)
	r.Array(c.len())
	for ref := range c.records {
		r.Bulk(r.db.arena.Value(ref))
	}
}
