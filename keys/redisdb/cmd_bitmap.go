package redisdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/varve-db/varve/keys/redisdb/effect"
)

// bitOffset reads the offset of width bits. With scalable, #n means n times width.
func (r *request) bitOffset(i, width int, scalable bool) int {
	const bitsMax = 8 * effect.BitmapBytesMax
	digits, scaled := bytes.CutPrefix(r.args[i], []byte("#"))
	offset, ok := ParseInt(digits)
	if scaled && 0 < offset && offset < bitsMax {
		offset *= int64(width)
	}
	if r.failIf(!ok || scaled && !scalable || offset < 0 || offset > min(bitsMax, math.MaxInt)-int64(width), "ERR bit offset is not an integer or out of range") {
		return 0
	}
	return int(offset)
}

// readBits returns width bits, most significant first. Bits past the end are zero.
func readBits(value []byte, offset, width int) (n uint64) {
	for i := offset; i < offset+width; i++ {
		if n <<= 1; i/8 < len(value) {
			n |= uint64(value[i/8] >> (7 - i%8) & 1)
		}
	}
	return n
}

// writeBits stores the low width bits of n and reports whether the string changed.
func (db *DB) writeBits(e *entry, offset, width int, n uint64) bool {
	var buf [9]byte
	value, first, last := e.payload(), offset/8, (offset+width-1)/8
	old, data := value[min(first, len(value)):min(last+1, len(value))], buf[:last-first+1]
	copy(data, old)
	for i := offset%8 + width - 1; i >= offset%8; i, n = i-1, n>>1 {
		data[i/8] = data[i/8]&^(0x80>>(i%8)) | byte(n&1)<<(7-i%8)
	}
	if bytes.Equal(old, data) {
		return false
	}
	db.patchString(e, first, data)
	return true
}

func getbit(r *request) {
	offset, e := r.bitOffset(2, 1, false), r.readString(r.args[1])
	r.Int(int64(readBits(e.payload(), offset, 1)))
}

func setbit(r *request) {
	offset := r.bitOffset(2, 1, false)
	r.failIf(!r.is(3, "0") && !r.is(3, "1"), "ERR bit is not an integer or out of range")
	e := r.lookupString(r.args[1])
	r.Int(int64(readBits(e.payload(), offset, 1)))
	if !r.failed() && r.db.writeBits(&e, offset, 1, uint64(r.args[3][0]-'0')) {
		r.db.announce('$', "setbit", e.key)
	}
}

// bitUnit reads the optional BIT or BYTE and returns its number of bits.
func (r *request) bitUnit(i int) int {
	if i < len(r.args) && r.choice(i, "bit", "byte") {
		return 1
	}
	return 8
}

func bitSpan(value []byte, start, stop int64, unit int) (from, to int) {
	from, to = stringSpan(start, stop, len(value)*8/unit)
	return from * unit, to * unit
}

// bitChunk returns the next bits of [from, to), 64 at a time where they are aligned.
func bitChunk(value []byte, from, to int) (chunk uint64, width int) {
	if from%8 == 0 && to-from >= 64 {
		return binary.BigEndian.Uint64(value[from/8:]), 64
	}
	width = min(8-from%8, to-from)
	return uint64(value[from/8] << (from % 8) >> (8 - width)), width
}

// bitRange reads the optional start, end and unit from the argument first on.
func (r *request) bitRange(first int) (start, stop int64, unit int) {
	r.failIf(len(r.args) > first+3, errSyntax)
	if len(r.args) > first {
		start = r.integer(first)
	}
	if r.cmd.Name == "bitpos" {
		r.bitUnit(first + 2) // it refuses a wrong unit before a wrong end
	}
	if stop = -1; len(r.args) > first+1 {
		stop = r.integer(first + 1)
	}
	return start, stop, r.bitUnit(first + 2)
}

func bitcount(r *request) {
	start, stop, unit := r.bitRange(2)
	e := r.readString(r.args[1])
	value, n := e.payload(), 0
	if start >= 0 || start <= stop {
		for from, to := bitSpan(value, start, stop, unit); from < to; {
			chunk, width := bitChunk(value, from, to)
			n, from = n+bits.OnesCount64(chunk), from+width
		}
	}
	r.length(n)
}

func bitpos(r *request) {
	bit := r.integer(2)
	r.failIf(bit != 0 && bit != 1, "ERR The bit argument must be 1 or 0.")
	start, stop, unit := r.bitRange(3)
	e := r.readString(r.args[1])
	if !e.exists() {
		r.Int(-bit)
		return
	}
	value, bounded := e.payload(), len(r.args) > 4
	from, to := bitSpan(value, start, stop, unit)
	for at := from; at < to; {
		chunk, width := bitChunk(value, at, to)
		if bit == 0 {
			chunk ^= 1<<width - 1
		}
		if at += width; chunk != 0 {
			r.length(at - bits.Len64(chunk))
			return
		}
	}
	if bit == 0 && !bounded && from < to {
		r.length(to) // zeros follow the end of the string
	} else {
		r.Int(-1)
	}
}

// bitField is one GET, SET or INCRBY of BITFIELD. Without saturate and refuse it wraps.
type bitField struct {
	offset, width    int
	operand          int64
	signed           bool
	write, increment bool
	saturate, refuse bool
}

func (r *request) bitFields(fields []bitField) []bitField {
	var f bitField
	for i := 2; i < len(r.args) && !r.failed(); i++ {
		at := i
		if r.option(&i, "overflow", 1) {
			f.saturate, f.refuse = r.is(i, "sat"), r.is(i, "fail")
			r.failIf(!f.saturate && !f.refuse && !r.is(i, "wrap"), "ERR Invalid OVERFLOW type specified")
			continue
		}
		f.increment = r.option(&i, "incrby", 3)
		f.write = f.increment || r.option(&i, "set", 3)
		if r.failIf(!f.write && !r.option(&i, "get", 2), errSyntax) {
			break
		}
		name := r.args[at+1]
		width, _ := ParseInt(name[min(1, len(name)):])
		if r.failIf(width < 1 || (name[0] != 'i' || width > 64) && (name[0] != 'u' || width > 63),
			"ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.") {
			break
		}
		f.signed, f.width, f.offset = name[0] == 'i', int(width), r.bitOffset(at+2, int(width), true)
		if f.write {
			f.operand = r.integer(i)
		}
		fields = append(fields, f)
	}
	return fields
}

// wrap cuts n to the field's width.
func (f *bitField) wrap(n int64) int64 {
	if f.signed {
		return n << (64 - f.width) >> (64 - f.width)
	}
	return n & (1<<f.width - 1)
}

// update returns the field's next value, and false if it overflows and must not.
func (f *bitField) update(old int64) (int64, bool) {
	low, high := int64(0), int64(1)<<f.width-1
	if f.signed {
		low, high = math.MinInt64>>(64-f.width), math.MaxInt64>>(64-f.width)
	}
	base := old
	if !f.increment {
		base = 0
	}
	switch sum := base + f.operand; {
	case sum < base == (f.operand < 0) && low <= sum && sum <= high:
		return sum, true
	case f.refuse:
		return old, false
	case !f.saturate:
		return f.wrap(sum), true
	case f.operand > 0 || !f.signed && !f.increment: // SET reads a negative value as unsigned
		return high, true
	}
	return low, true
}

func bitfield(r *request) {
	fields := r.bitFields(make([]bitField, 0, 8))
	end := 0
	for _, f := range fields {
		if f.write {
			end = max(end, f.offset+f.width)
		}
	}
	writes := end > 0
	r.failIf(writes && r.cmd.Flags&ReadOnly != 0, "ERR BITFIELD_RO only supports the GET subcommand")
	e := r.lookup(r.args[1])
	if !writes {
		r.countRead(&e)
	}
	if r.expect(&e, effect.String); r.failed() {
		return
	}
	r.Array(len(fields))
	changed, stored := false, false
	for _, f := range fields {
		shown, ok := f.wrap(int64(readBits(e.payload(), f.offset, f.width))), true
		if f.write {
			var next int64
			if next, ok = f.update(shown); f.increment {
				shown = next
			}
			changed = r.db.writeBits(&e, f.offset, f.width, uint64(next)) || changed
			stored = stored || ok
		}
		if ok {
			r.Int(shown)
		} else {
			r.Null()
		}
	}
	if changed && stored {
		r.db.announce('$', "setbit", e.key)
	} else if changed {
		r.db.changed(e.key) // a refused write still extends the string
	}
}
