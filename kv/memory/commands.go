package memory

import "github.com/varve-db/varve/kv/memory/effect"

// Where the keys stand among the arguments.
var (
	noKeys         = keySpec{0, 0, 0, nil}
	oneKey         = keySpec{1, 1, 1, nil}
	twoKeys        = keySpec{1, 2, 1, nil}
	onlyKeys       = keySpec{1, -1, 1, nil}
	subcommandKey  = keySpec{2, 2, 1, nil}
	keysAndTimeout = keySpec{1, -2, 1, nil}
	keysAndValues  = keySpec{1, -1, 2, nil}
)

// commandTable lists the commands by group. Arity, flags and keys are those that
// Redis 7.0 reports in COMMAND INFO. A subcommand follows its parent.
var commandTable = map[string][]spec{
	"server": {
		{"dbsize", 1, ReadOnly | Fast, noKeys, dbsize},
		{"flushdb", -1, Write | dangerous, noKeys, flushdb},
	},
	"generic": {
		{"copy", -3, Write | DenyOOM | CrossDatabase, twoKeys, copyKey},
		{"del", -2, Write, onlyKeys, del},
		{"exists", -2, ReadOnly | Fast, onlyKeys, exists},
		{"expire", -3, Write | Fast, oneKey, expire(inSeconds)},
		{"expireat", -3, Write | Fast, oneKey, expire(atSecond)},
		{"expiretime", 2, ReadOnly | Fast, oneKey, ttl(atSecond)},
		{"keys", 2, ReadOnly | dangerous | WholeKeyspace, noKeys, keys},
		{"move", 3, Write | Fast | CrossDatabase, oneKey, move},
		{"object", -2, 0, noKeys, nil},
		{"object|encoding", 3, ReadOnly, subcommandKey, object},
		{"object|freq", 3, ReadOnly, subcommandKey, object},
		{"object|help", 2, Loading | Stale, noKeys, objectHelp},
		{"object|idletime", 3, ReadOnly, subcommandKey, object},
		{"object|refcount", 3, ReadOnly, subcommandKey, object},
		{"persist", 2, Write | Fast, oneKey, persist},
		{"pexpire", -3, Write | Fast, oneKey, expire(inMillis)},
		{"pexpireat", -3, Write | Fast, oneKey, expire(atMilli)},
		{"pexpiretime", 2, ReadOnly | Fast, oneKey, ttl(atMilli)},
		{"pttl", 2, ReadOnly | Fast, oneKey, ttl(inMillis)},
		{"randomkey", 1, ReadOnly | WholeKeyspace, noKeys, randomkey},
		{"rename", 3, Write, twoKeys, rename},
		{"renamenx", 3, Write | Fast, twoKeys, renamenx},
		{"scan", -2, ReadOnly | WholeKeyspace, noKeys, scan},
		{"touch", -2, ReadOnly | Fast, onlyKeys, touch},
		{"ttl", 2, ReadOnly | Fast, oneKey, ttl(inSeconds)},
		{"type", 2, ReadOnly | Fast, oneKey, keyType},
		{"unlink", -2, Write | Fast, onlyKeys, del},
	},
	"string": {
		{"append", 3, Write | DenyOOM | Fast, oneKey, appendString},
		{"decr", 2, Write | DenyOOM | Fast, oneKey, decr},
		{"decrby", 3, Write | DenyOOM | Fast, oneKey, decrby},
		{"get", 2, ReadOnly | Fast, oneKey, get},
		{"getdel", 2, Write | Fast, oneKey, getdel},
		{"getex", -2, Write | Fast, oneKey, getex},
		{"getrange", 4, ReadOnly, oneKey, getrange},
		{"getset", 3, Write | DenyOOM | Fast, oneKey, getset},
		{"incr", 2, Write | DenyOOM | Fast, oneKey, incr},
		{"incrby", 3, Write | DenyOOM | Fast, oneKey, incrby},
		{"incrbyfloat", 3, Write | DenyOOM | Fast, oneKey, incrbyfloat},
		{"mget", -2, ReadOnly | Fast, onlyKeys, mget},
		{"mset", -3, Write | DenyOOM, keysAndValues, mset},
		{"msetnx", -3, Write | DenyOOM, keysAndValues, msetnx},
		{"psetex", 4, Write | DenyOOM, oneKey, setex(inMillis)},
		{"set", -3, Write | DenyOOM, oneKey, set},
		{"setex", 4, Write | DenyOOM, oneKey, setex(inSeconds)},
		{"setnx", 3, Write | DenyOOM | Fast, oneKey, msetnx},
		{"setrange", 4, Write | DenyOOM, oneKey, setrange},
		{"strlen", 2, ReadOnly | Fast, oneKey, strlen},
		{"substr", 4, ReadOnly, oneKey, getrange},
	},
	"bitmap": {},
	"hash": {
		{"hscan", -3, ReadOnly, oneKey, scanElements(effect.Hash)},
	},
	"list": {},
	"set": {
		{"sscan", -3, ReadOnly, oneKey, scanElements(effect.Set)},
	},
	"sorted-set": {
		{"zscan", -3, ReadOnly, oneKey, scanElements(effect.SortedSet)},
	},
	"hyperloglog": {},
	"geo":         {},
	"stream":      {},
}
