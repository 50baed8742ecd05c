package redisdb

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/varve-db/varve/keys/redisdb/effect"
	"github.com/varve-db/varve/keys/redisdb/reply"
)

var (
	// ErrChanged means that a key or an element is not what an Edit expects. Nothing was written.
	ErrChanged = errors.New("it has changed since it was read")
	// ErrExists means that an Edit would create what exists.
	ErrExists = errors.New("it exists already")
	// ErrRefused means that an Edit or a page makes no sense for its key.
	ErrRefused = errors.New("refused")
)

// Op is what an Edit does.
type Op string

// The first needs an absent key, the next three its Tag, and the others its Type.
const (
	Create        Op = "create"
	Set           Op = "set"
	Expire        Op = "expire"
	Delete        Op = "delete"
	AddElement    Op = "add_element"
	SetElement    Op = "set_element"
	DeleteElement Op = "delete_element"
)

// Edit is a change that happens only if what a person has seen still holds. An edit of an element
// expects only that element, so it works while clients write the others.
type Edit struct {
	Op   Op
	Tag  string
	Type string // as TYPE names it
	// Name and Value are as in an Element, and Old is the Value that it had. A new entry of a stream
	// has them as its one field, and a new element of a list goes to its end.
	Name, Value, Old []byte
	// Lifetime is in milliseconds, for Create and Expire. 0 is for ever.
	Lifetime int64
	// Anyway deletes a key or an element whatever its value is by now. An element of a list has only its value to be known by.
	Anyway bool
}

// Edit changes a key, which keeps its expiry unless that is the change. It follows Admit. It creates no strings.
func (db *DB) Edit(key []byte, change Edit) error {
	e := db.peek(key)
	switch change.Op {
	case Create:
		if e.exists() {
			return ErrExists
		}
		if err := db.writeElement(key, change); err != nil || change.Lifetime == 0 {
			return err
		}
		return db.run(key, "pexpire", strconv.AppendInt(nil, change.Lifetime, 10))
	case AddElement, SetElement, DeleteElement:
		if c := db.collection(&e); c != nil && c.kind.String() == change.Type {
			return c.edit(key, change)
		}
		return ErrChanged
	}
	switch {
	case !e.exists() || !change.Anyway && db.tag(&e) != change.Tag:
		return ErrChanged
	case change.Op == Delete:
		return db.run(key, "del")
	case change.Op == Expire && change.Lifetime == 0:
		return db.run(key, "persist")
	case change.Op == Expire:
		return db.run(key, "pexpire", strconv.AppendInt(nil, change.Lifetime, 10))
	case change.Op == Set && e.kind() == effect.String:
		return db.run(key, "set", change.Value, []byte("keepttl"))
	}
	return fmt.Errorf("%w: a %s has no %s", ErrRefused, e.kind(), change.Op)
}

func (c *collection) edit(key []byte, change Edit) error {
	db := c.db
	value, found := c.shown(change.Name)
	expected := bytes.Equal(value, change.Old) || change.Anyway && c.kind != effect.List
	switch {
	case change.Op == AddElement && found && c.kind != effect.List && c.kind != effect.Stream:
		return ErrExists
	case change.Op == AddElement:
		return db.writeElement(key, change)
	case !found || !expected:
		return ErrChanged
	case change.Op == SetElement && c.kind == effect.List:
		return db.run(key, "lset", change.Name, change.Value)
	case change.Op == SetElement && (c.kind == effect.Hash || c.kind == effect.SortedSet):
		return db.writeElement(key, change)
	case change.Op == SetElement:
		return fmt.Errorf("%w: the elements of a %s do not change", ErrRefused, c.kind)
	case c.kind == effect.List: // No command removes by index.
		rank, _ := ParseInt(change.Name)
		c.deleteRange(int(rank), int(rank)+1)
		c.announce("lrem")
		return nil
	}
	removal := map[effect.Type]string{effect.Hash: "hdel", effect.Set: "srem", effect.SortedSet: "zrem", effect.Stream: "xdel"}
	return db.run(key, removal[c.kind], change.Name)
}

// shown returns the Value of the Element with a name.
func (c *collection) shown(name []byte) (value []byte, found bool) {
	switch c.kind {
	case effect.List:
		if rank, ok := ParseInt(name); ok && rank >= 0 && rank < int64(c.len()) {
			return c.element(int(rank)), true
		}
		return nil, false
	case effect.Stream:
		id, ok := ParseMessageID(string(name))
		_, ref := c.findID(c.order, streamID(id))
		return nil, ok && ref != 0
	}
	switch value := c.get(name); {
	case value == nil, c.pastDeadline(name):
		return nil, false
	case c.kind == effect.SortedSet:
		return reply.AppendDouble(nil, decodeScore(value)), true
	default:
		return value, true
	}
}

func (db *DB) writeElement(key []byte, change Edit) error {
	switch change.Type {
	case "hash":
		return db.run(key, "hsetex", []byte("keepttl"), []byte("fields"), []byte("1"), change.Name, change.Value)
	case "set":
		return db.run(key, "sadd", change.Name)
	case "zset":
		return db.run(key, "zadd", change.Value, change.Name)
	case "list":
		return db.run(key, "rpush", change.Value)
	case "stream":
		return db.run(key, "xadd", []byte("*"), change.Name, change.Value)
	}
	return fmt.Errorf("%w: type is %.40q, not string, hash, list, set, zset or stream", ErrRefused, change.Type)
}

// run executes a command on a key. Admit has made room, and an eviction after the check could take the key.
func (db *DB) run(key []byte, name string, args ...[]byte) error {
	call := &Call{Args: append([][]byte{[]byte(name), key}, args...), Stamp: db.stamp, Reply: &reply.Writer{}, AllowOOM: true}
	if db.Exec(commandsByName[name], call) == Failed {
		return fmt.Errorf("%w: %s", ErrRefused, strings.TrimPrefix(strings.TrimSpace(string(call.Reply.Buf)), "-ERR "))
	}
	return nil
}
