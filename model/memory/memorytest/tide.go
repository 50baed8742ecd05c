package memorytest

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// Commands of Tide. # is a number, $ a value that is long at times, and % an index.
var (
	rising = []string{
		"sadd s m# m# #", "hset h f# $ f# # f# v", "zadd z # m# % m# 1 m#", "rpush l # $", "lpush l #", "zincrby z % m#", "lset l % $",
	}
	falling = []string{
		"srem s" + strings.Repeat(" m# #", 8), "hdel h" + strings.Repeat(" f#", 10), "zrem z m# m# m#", "zpopmin z 2", "zpopmax z",
		"lpop l 2", "ltrim l 1 -2", "lrem l 0 #",
	}
	level = []string{
		"smismember s m# #", "smembers s", "smove s s m#", "hget h f#", "hgetall h", "zrank z m#", "zcount z % (#",
		"zrange z % % rev withscores", "lrange l % %", "lindex l %",
		"lmove l l left right", "linsert l before # x", "pexpireat l 99999999999999", "persist l",
	}
)

// Tide returns command i of a run in which the set s, the hash h, the sorted set z and the list l
// outgrow their packed form and shrink again. One such period has 2,000 commands.
func Tide(random *rand.Rand, i int) [][]byte {
	templates := [][]string{rising, falling}[i/1000%2]
	if random.IntN(3) == 0 {
		templates = level
	}
	words := strings.Fields(templates[random.IntN(len(templates))])
	for j, word := range words {
		switch {
		case word == "%":
			words[j] = strconv.Itoa(random.IntN(200) - 100)
		case word == "$" && i/2000%2 == 1 && random.IntN(8) == 0:
			words[j] = strings.Repeat("v", 240+random.IntN(18))
		default:
			words[j] = strings.Replace(word, "#", strconv.Itoa(random.IntN(250)), 1)
		}
	}
	return Args(words...)
}
