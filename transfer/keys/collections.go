package keys

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/strict"
)

const (
	// collectionsMax keeps the commands of a request, three for each key, below the server's default limit.
	collectionsMax = 300
	// lifetimeMax is the server's limit for strings.
	lifetimeMax = 100 * 365 * 24 * time.Hour
)

// Collection is a hash, a set or a sorted set of a keyspace with regions or copies. The second of each pair has
// further fields with their values, or members, in base64.
type Collection struct {
	Hash   map[string]json.RawMessage `json:"hash,omitempty"`
	Hash64 map[string]json.RawMessage `json:"hash64,omitempty"`
	Set    []json.RawMessage          `json:"set,omitempty"`
	Set64  []json.RawMessage          `json:"set64,omitempty"`
	ZSet   map[string]json.RawMessage `json:"zset,omitempty"`
	ZSet64 map[string]json.RawMessage `json:"zset64,omitempty"`
}

// types counts the types that are given.
func (c *Collection) types() (n int) {
	for _, given := range []bool{c.Hash != nil || c.Hash64 != nil, c.Set != nil || c.Set64 != nil, c.ZSet != nil || c.ZSet64 != nil} {
		if given {
			n++
		}
	}
	return n
}

// command is one for /kv/commands. Its first fault sticks.
type command struct {
	args  []any
	fault error
}

// fill returns the command that writes a collection. It checks all that the server would answer with an error reply,
// since such a reply would not undo the deletion before it.
func (c *Collection) fill(key string) ([]any, error) {
	to := command{args: []any{"ZADD", argument(key)}}
	for form, fields := range []map[string]json.RawMessage{c.Hash, c.Hash64} {
		for field, value := range fields {
			to.args[0] = "HSET"
			to.addBytes(field, form > 0)
			to.addBytes(to.text(value), form > 0)
		}
	}
	for form, members := range [][]json.RawMessage{c.Set, c.Set64} {
		for _, member := range members {
			to.args[0] = "SADD"
			to.addBytes(to.text(member), form > 0)
		}
	}
	for form, members := range []map[string]json.RawMessage{c.ZSet, c.ZSet64} {
		for member, score := range members {
			to.addScore(member, to.text(score))
			to.addBytes(member, form > 0)
		}
	}
	if len(to.args) == 2 {
		return nil, errors.New("its collection is empty, and no key can be")
	}
	return to.args, to.fault
}

func (c *command) fail(format string, args ...any) {
	if c.fault == nil {
		c.fault = fmt.Errorf(format, args...)
	}
}

// text returns a string, or other JSON as it stands.
func (c *command) text(value json.RawMessage) string {
	var text strict.Text
	if string(value) == "null" || text.UnmarshalJSON(value) != nil {
		c.fail(`its collection has %.40s: write a string or a number`, value)
	}
	return string(text)
}

func (c *command) addBytes(text string, encoded bool) {
	if encoded {
		decoded, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			c.fail("%.40q is not base64", text)
		}
		text = string(decoded)
	}
	c.args = append(c.args, argument(text))
}

func (c *command) addScore(member, text string) {
	score, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(score) {
		c.fail(`the score of %.40q is %.40q: write a number such as 1.5, "inf" or "-inf"`, member, text)
	}
	c.args = append(c.args, strconv.FormatFloat(score, 'g', -1, 64))
}

func argument(text string) any {
	if utf8.ValidString(text) {
		return text
	}
	return map[string][]byte{"base64": []byte(text)}
}

// replacement returns the commands that replace a key by the collection of a line, whose lifetime is set.
func (l *line) replacement() ([][]any, error) {
	fill, err := l.fill(l.Name())
	if err != nil {
		return nil, err
	}
	key := argument(l.Name())
	commands := [][]any{{"DEL", key}, fill}
	switch l.TTL {
	case "":
		return commands, nil
	case Never:
		return append(commands, []any{"PERSIST", key}), nil
	}
	if at, err := l.expiry(); err == nil {
		return append(commands, []any{"PEXPIREAT", key, at.UnixMilli()}), nil
	}
	lifetime, err := model.ParseDuration(l.TTL)
	if err != nil || lifetime <= 0 || time.Duration(lifetime) > lifetimeMax {
		return nil, fmt.Errorf("%.40q is no time to live: give a duration from 1ms to 100y, such as 30s or 1h30m", l.TTL)
	}
	return append(commands, []any{"PEXPIRE", key, time.Duration(lifetime).Milliseconds()}), nil
}

// sendCollections is send for collections. The commands of a request are one step, and can be repeated.
func (i *Import) sendCollections(ctx context.Context, batch []*line) error {
	var commands [][]any
	batch = slices.DeleteFunc(batch, func(l *line) bool {
		own, fault := l.replacement()
		if fault != nil {
			i.refuse(l, fault)
		}
		commands = append(commands, own...)
		return fault != nil
	})
	if len(batch) == 0 {
		return nil
	}
	body, err := json.Marshal(commands)
	if err != nil {
		return err
	}
	var answer struct{ Results []struct{ Error string } }
	err = i.Client.retry(ctx, func() error {
		return i.Client.Call(ctx, http.MethodPost, "/kv/commands/"+url.PathEscape(i.Client.Space), bytes.NewReader(body), &answer)
	})
	for n, result := range answer.Results[:min(len(answer.Results), len(commands))] {
		if result.Error != "" {
			err = fmt.Errorf("%s of %.64v: %s", commands[n][0], commands[n][1], result.Error)
		}
	}
	if !BlamesContent(err) || len(batch) == 1 {
		return i.account(batch, err)
	}
	if err := i.sendCollections(ctx, batch[:len(batch)/2]); err != nil {
		return err
	}
	return i.sendCollections(ctx, batch[len(batch)/2:])
}
