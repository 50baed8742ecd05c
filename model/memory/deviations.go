package memory

// Deviations lists the differences from Redis that belong to no single command.
func Deviations() []string {
	return []string{
		"A key has at most 64 KiB and a string at most 64 MiB. Only the commands for bitmaps write longer ones, of up to 2^32 bits.",
		"Where Redis promises no order, Varve's order differs: keys, sets, and hashes that have had more than 512 fields. " +
			"Smaller hashes keep the order of insertion, after a restart only up to 8 KiB. Sets of up to 512 integers are sorted.",
		"A reply that can repeat a value (MGET, HMGET, SORT, XREAD, XCLAIM, random members) has at most 256 MiB.",
		"The name of a consumer or of its group has at most 1 KiB.",
		"A score of -0 is stored as 0. A score always has the fewest digits that identify it; Redis rarely prints more.",
		"KEYS, SCAN and DBSIZE count a hash whose fields have all expired until it is read or cleaned up. On disk that can take minutes.",
		"No field of a hash begins with the 12 bytes ff d3 1b 8e f6 07 a9 c0 5c e4 92 01, which mark stored expiry times.",
		"Ranges by name (BYLEX) in a sorted set with differing scores are unspecified, as in Redis, and may differ.",
		"A distance of the geo commands may differ in its last digit.",
		"A restart resets the idle time and the frequency of every key.",
		"Lists, streams and small collections take about twice the memory that Redis needs for short elements.",
		"HELP subcommands have their own wording.",
	}
}

const (
	deviationCursor = "A cursor is valid until the server restarts or the leader changes."
	deviationRandom = "A negative count is at least -16777216."
	deviationTrim   = "Trimming with ~ removes whole blocks of 100 entries or about 4 KiB. Their borders may differ from those of Redis. " +
		"KEEPREF, DELREF and ACKED of Redis 8 are missing."
)

var commandDeviations = map[string]string{
	"bitop":       "DIFF, DIFF1, ANDOR and ONE of Redis 8 are missing.",
	"dump":        "The payload is not compressed. Valkey does not take a hash whose fields expire, which has the form of Redis 7.4.",
	"flushdb":     "ASYNC is accepted, and memory is freed before the reply.",
	"hrandfield":  deviationRandom,
	"lcs":         "The product of the two lengths is at most 32 million.",
	"object":      "ENCODING names what Redis would choose for the value if it were stored anew. REFCOUNT is always 1.",
	"pfadd":       "A corrupt HyperLogLog stays unchanged; Redis may add some elements before it fails.",
	"restore":     "See [Single keys](../keys/FROM-REDIS.md#single-keys). With TTL 0, the option APPEND adds the payload to an existing value.",
	"scan":        deviationCursor,
	"sort":        "ALPHA compares bytes, whatever the locale. An empty weight counts as 0, and spaces may precede a number, as in Redis 7.0.",
	"srandmember": deviationRandom,
	"xadd":        deviationTrim,
	"xinfo":       "radix-tree-keys and radix-tree-nodes are estimates. After a restart a consumer's idle and inactive times count from its last delivery, or its creation.",
	"xtrim":       deviationTrim,
	"zrandmember": deviationRandom,
}
