package memory

import "math"

// timeUnit says how a command gives or reports an expiry time.
type timeUnit struct {
	millis   int64
	relative bool
}

var (
	inSeconds = timeUnit{1000, true}
	inMillis  = timeUnit{1, true}
	atSecond  = timeUnit{1000, false}
	atMilli   = timeUnit{1, false}
)

func (r *request) origin(unit timeUnit) int64 {
	if unit.relative {
		return r.now()
	}
	return 0
}

// expiry reads a time of at least low units and returns it in Unix milliseconds.
func (r *request) expiry(i int, unit timeUnit, low int64) int64 {
	n := r.integer(i)
	if n < low || n > (math.MaxInt64-r.origin(unit))/unit.millis {
		r.fail("ERR invalid expire time in '" + r.cmd.Name + "' command")
	}
	return r.origin(unit) + n*unit.millis
}

func (r *request) positiveExpiry(i int, unit timeUnit) int64 { return r.expiry(i, unit, 1) }

func expire(unit timeUnit) func(*request) {
	return func(r *request) {
		var ifNone, ifAny, ifLater, ifSooner bool
		for i := 3; i < len(r.args); i++ {
			switch {
			case r.is(i, "nx"):
				ifNone = true
			case r.is(i, "xx"):
				ifAny = true
			case r.is(i, "gt"):
				ifLater = true
			case r.is(i, "lt"):
				ifSooner = true
			default:
				r.fail("ERR Unsupported option " + string(r.args[i]))
			}
		}
		r.failIf(ifNone && (ifAny || ifLater || ifSooner), "ERR NX and XX, GT or LT options at the same time are not compatible")
		r.failIf(ifLater && ifSooner, "ERR GT and LT options at the same time are not compatible")
		at := r.expiry(2, unit, math.MinInt64/unit.millis)
		e := r.lookup(r.args[1])
		skip := ifAny || ifLater
		if old := e.expires(); old != 0 {
			skip = ifNone || ifLater && at <= old || ifSooner && at >= old
		}
		if r.flag(e.exists() && !skip) {
			r.expireAt(&e, at)
		}
	}
}

func (r *request) expireAt(e *entry, at int64) {
	if at <= r.now() {
		r.db.discard(e.ref, 'g', "del")
		return
	}
	r.db.setExpiry(e, at)
	r.db.announce('g', "expire", e.key)
}

func persist(r *request) {
	e := r.lookup(r.args[1])
	r.flag(e.expires() != 0)
	r.persist(&e)
}

func (r *request) persist(e *entry) {
	if e.expires() != 0 {
		r.db.setExpiry(e, 0)
		r.db.announce('g', "persist", e.key)
	}
}

func ttl(unit timeUnit) func(*request) {
	return func(r *request) {
		switch e := r.inspect(r.args[1]); {
		case !e.exists():
			r.Int(-2)
		case e.expires() == 0:
			r.Int(-1)
		default:
			millis := e.expires() - r.origin(unit)
			r.Int(millis/unit.millis + millis%unit.millis*2/unit.millis)
		}
	}
}
