//go:build e2e

package storm

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// redisHashDoor sets numbered fields with deadlines in a large hash, which every write renames. Each write
// also leaves a field that expires at once.
func redisHashDoor(s *storm) *door {
	const ballastFields, ballastSize, firstDeadline = 1500, 400, 1 << 45
	// The scripts find the hash under one of its two names.
	const (
		find = `local hash, other = KEYS[1], KEYS[2]
			if redis.call('EXISTS', hash) == 0 then hash, other = other, hash end `
		put = find + `redis.call('HSETEX', hash, 'PXAT', ARGV[2], 'FIELDS', 1, ARGV[1], 'v')
			redis.call('HSETEX', hash, 'PX', 1, 'FIELDS', 1, 'brief' .. ARGV[1], 'v')
			return redis.call('RENAME', hash, other)`
		list = find + `local found, ballast = {}, 0
			for _, field in ipairs(redis.call('HKEYS', hash)) do
				local at = redis.call('HPEXPIRETIME', hash, 'FIELDS', 1, field)[1]
				if at == -1 then ballast = ballast + 1 end
				if at - ARGV[1] == tonumber(field) then table.insert(found, tonumber(field)) end
			end
			table.insert(found, 1, ballast + redis.call('HLEN', other))
			return found`
	)
	pool := newRedisPool(s)
	eval := func(ctx context.Context, n *node, script string, args ...string) (string, error) {
		return pool.do(ctx, n, append([]string{"EVAL", script, "2", "{hash}a", "{hash}b"}, args...))
	}
	d := numberedDoor("Redis hashes", time.Second, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			_, err := eval(ctx, n, put, strconv.Itoa(id), strconv.Itoa(firstDeadline+id))
			return err
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			reply, err := eval(ctx, n, list, strconv.Itoa(firstDeadline))
			if err != nil {
				return nil, err
			}
			for i, text := range strings.Fields(reply) {
				switch number, err := strconv.Atoi(strings.Trim(text, "*[:]")); {
				case err != nil, i == 0 && number != ballastFields:
					return nil, wrongf("want %d fields without a deadline, under one name: %.200s", ballastFields, reply)
				case i > 0 && from <= number && number < from+pageSize:
					found = append(found, number)
				}
			}
			return found, nil
		},
	})
	d.breaks = closed
	d.prepare = func(ctx context.Context, n *node) error {
		fill := words("HSET {hash}a")
		for i := range ballastFields {
			fill = append(fill, fmt.Sprint("ballast", i), content(i, ballastSize))
		}
		_, err := pool.do(ctx, n, fill)
		return err
	}
	return d
}
