package redisdb

const (
	deviationCursor = "After a restart or a change of leader, an older cursor may skip keys, as in Redis."
	deviationRandom = "A negative count is at least -16777216."
	deviationTrim   = "Trimming with ~ removes whole blocks of 100 entries or about 4 KiB. Their borders may differ from those of Redis. " +
		"KEEPREF, DELREF and ACKED of Redis 8 are missing."
)

var commandDeviations = map[string]string{
	"bitop":       "DIFF, DIFF1, ANDOR and ONE of Redis 8 are missing.",
	"dump":        "The payload is not compressed. Valkey does not accept a hash whose fields expire, which has the form of Redis 7.4.",
	"flushdb":     "Topics stay, also after FLUSHALL. ASYNC is accepted, and the keys are gone before the reply.",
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
