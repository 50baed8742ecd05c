package redis

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/rdb"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/resp"
)

// SYNC sends an RDB file to a client that wants nothing else, as redis-cli --rdb does:
//
//	"$EOF:" | a mark of 40 characters | CRLF | the file | the mark
//
// The connection's goroutine writes it to the socket without the lock, and then closes. A file that
// cannot be completed lacks its end and the mark.

// fileOptions is what REPLCONF has asked for.
type fileOptions struct {
	only, functionsOnly, valkey bool
	sending                     bool
}

func (c *session) replconf(args [][]byte) {
	o := &c.out.file
	for option := range slices.Chunk(args[1:], 2) {
		switch {
		case len(option) < 2:
			c.reply.Error(syntaxError)
			return
		case is(option[0], "capa"):
		case is(option[0], "rdb-only"):
			o.only = is(option[1], "1")
		case is(option[0], "rdb-filter-only") && is(option[1], "functions"):
			o.functionsOnly = true
		case is(option[0], "version"): // only Valkey says it
			major, _, _ := bytes.Cut(option[1], []byte("."))
			n, _ := redisdb.ParseInt(major)
			o.valkey = n >= 9
		default:
			c.failf("ERR Varve does not support REPLCONF %.64s. Nodes replicate with --cluster.join", option[0])
			return
		}
	}
	c.reply.OK()
}

func (c *session) sync([][]byte) {
	if refusal := c.syncRefusal(); refusal != "" {
		c.reply.Error(refusal)
		return
	}
	x := c.newFileExport()
	earlier := bytes.Clone(c.out.Buf)
	var err error
	c.out.file.sending = true
	c.unlocked(func() { err = x.send(earlier) })
	c.out.file.sending = false
	if x.file == nil {
		c.reply.Error("ERR " + err.Error())
		return
	}
	if err != nil {
		c.server.options.Logger.Warn("export of an RDB file failed", "client", c.about.address, "err", err)
	}
	c.out.Buf = c.out.Buf[:0]
	c.closing = true
}

func (c *session) syncRefusal() string {
	if !c.out.file.only {
		return "ERR Varve does not support SYNC for replicas. Get a file with varve export redis, or redis-cli --rdb of version 6.2 or later"
	}
	for _, other := range c.server.clients.byID {
		if other.out.file.sending {
			return "ERR another client is receiving an RDB file, and the limit is one at a time"
		}
	}
	if c.cluster != nil {
		return c.flushRefusal()
	}
	return ""
}

// fileExport is one run of SYNC.
type fileExport struct {
	session   *session
	options   fileOptions
	functions []string
	databases []func() error // each writes the keys of one
	notes     []string
	keys      redisdb.KeyExport
	snapshot  *persist.Snapshot
	file      *rdb.Writer // nil until the reply begins
}

func (c *session) newFileExport() *fileExport {
	s := c.server
	x := &fileExport{session: c, options: c.out.file, functions: s.scripts.libraries.sources()}
	x.keys = redisdb.KeyExport{Now: s.set.Now(), Hides: func(key []byte) bool { return c.cluster != nil && c.cluster.hides(key) }}
	if c.cluster != nil {
		x.notes = append(x.notes, "the file has only the slots of this shard")
	} else if s.cluster != nil {
		x.notes = append(x.notes, "the keys of the cluster listener are not in the file: export them there")
	}
	first, end := c.databases()
	for n := first; n < end && !x.options.functionsOnly; n++ {
		write := func() error {
			return x.keys.WriteRows(x.file, x.snapshot.Rows(n), maphash.String(maphash.MakeSeed(), ""))
		}
		const unsteady = "database %d %s, so its keys are not of one moment"
		if db := s.set.DB(n); s.Replicated(n) {
			write = func() error { return x.writeReplicated(n) }
			x.notes = append(x.notes, fmt.Sprintf(unsteady, n, "is replicated"))
		} else if s.set.Policy(n).Durability == persist.None {
			write = func() error { return x.writeUnlogged(db) }
			if db.Stats().Keys > 0 {
				x.notes = append(x.notes, fmt.Sprintf(unsteady, n-first, "has durability none"))
			}
		}
		x.databases = append(x.databases, write)
	}
	return x
}

// send begins with the earlier replies of a pipeline, whose writes the snapshot makes durable.
func (x *fileExport) send(earlier []byte) (err error) {
	const markBytes = 40
	if x.snapshot, err = x.session.server.set.Snapshot(context.Background()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, x.snapshot.Close()) }()
	x.file = rdb.NewWriter(x, x.options.valkey)
	mark := (rand.Text() + rand.Text())[:markBytes]
	if _, err := fmt.Fprintf(x, "%s$EOF:%s\r\n", earlier, mark); err != nil {
		return err
	}
	if err := x.writeRecords(); err != nil {
		x.file.Abandon(err)
		return err
	}
	if err := x.file.Close(); err != nil {
		return err
	}
	_, err = x.Write([]byte(mark))
	return err
}

// Write implements io.Writer. It closes a connection whose client takes nothing.
func (x *fileExport) Write(data []byte) (int, error) {
	l := &x.session.link
	unread := time.AfterFunc(unreadMax, l.close)
	defer unread.Stop()
	for piece := range slices.Chunk(data, bufferBytesKept) {
		if _, err := l.socket.Write(piece); err != nil {
			return 0, err
		}
		unread.Reset(unreadMax)
	}
	return len(data), nil
}

func (x *fileExport) writeRecords() error {
	for _, source := range x.functions {
		x.file.Function(source)
	}
	for n, write := range x.databases {
		x.file.Database(n)
		if err := write(); err != nil {
			return fmt.Errorf("database %d: %w", n, err)
		}
	}
	if c := x.session; c.cluster != nil && c.cluster.row.Owned != c.server.cluster.Row().Owned {
		return errors.New("slots have moved meanwhile: try again")
	}
	if x.keys.Topics > 0 {
		x.notes = append(x.notes, fmt.Sprintf("topics (%d) are plain streams in the file, without their settings", x.keys.Topics))
	}
	for _, note := range x.notes {
		x.file.Property(rdb.PropertyNote, note)
	}
	return nil
}

// writeUnlogged walks a database without rows in short holds of the lock.
func (x *fileExport) writeUnlogged(db *redisdb.DB) error {
	const stepKeys = 256
	step := rdb.Writer{Valkey: x.options.valkey}
	var cursor uint64
	var keys [][]byte
	for {
		var failure error
		_, err := x.session.server.Do(func() {
			if len(keys) == 0 {
				cursor, failure = db.ScanKeys(cursor, stepKeys, func(key []byte) { keys = append(keys, bytes.Clone(key)) })
			}
			keys = x.keys.WriteKeys(&step, db, keys)
		})
		x.file.Take(&step)
		if err := cmp.Or(err, failure, x.file.Err()); err != nil || cursor == 0 && len(keys) == 0 {
			return err
		}
	}
}

func (x *fileExport) writeReplicated(n int) error {
	for cursor := []byte("0"); ; {
		page, err := x.ask(n, [][]byte{[]byte("scan"), cursor, []byte("count"), []byte("256")})
		if err != nil {
			return err
		}
		for _, key := range page[1:] {
			value, err := x.ask(n, [][]byte{[]byte("pexpiretime"), key}, [][]byte{[]byte("dump"), key})
			if err != nil {
				return fmt.Errorf("key %.64q: %w", key, err)
			}
			expires, _ := redisdb.ParseInt(value[0])
			if value[1] != nil && !x.file.Payload(key, max(expires, 0), value[1]) {
				return fmt.Errorf("key %.64q: its dump cannot be read", key)
			}
		}
		cursor = page[0]
		if string(cursor) == "0" || x.file.Err() != nil {
			return x.file.Err()
		}
	}
}

// ask runs commands in a replicated database, and returns the scalars of their replies.
func (x *fileExport) ask(n int, commands ...[][]byte) ([][]byte, error) {
	replies, err := x.session.server.options.Replicated(&crdt.Request{Space: persist.Name(n), Commands: commands})
	if err != nil {
		return nil, err
	}
	return resp.Scalars(bytes.Join(replies, nil))
}
