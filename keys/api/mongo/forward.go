package mongo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/api/mongo/wire"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
)

// A node checks the logins of its own clients, and has the leader run their commands. So a
// client's connection outlives a change of the leader. For each client there is a connection to
// the leader. It begins with the BSON document {user, rights, client}; then messages and replies
// follow unchanged.

// Protocol names the connections on which nodes forward commands. The leader gives them to
// ServeForwarded.
const Protocol = "varve-mongo"

// Shards says which log has a database.
type Shards interface {
	Of(database string) lead.Group
	// Own is the log of this node's shard.
	Own() lead.Group
	// Placed reports whether other shards than the first may have databases.
	Placed() bool
}

// group returns the log whose leader runs a command. What another node has forwarded runs in this shard or nowhere.
func (r *request) group() lead.Group {
	switch o := &r.server.options; {
	case o.Shards == nil, r.command.name == "hello":
		return r.server.adminGroup()
	case r.connection.forwarded:
		return o.Shards.Own()
	case r.step != nil && r.step.database != "":
		return o.Shards.Of(r.step.database)
	case r.command.name == "renameCollection":
		return o.Shards.Of(value.Text(value.Get(r.doc, r.command.name)))
	default:
		return o.Shards.Of(r.database)
	}
}

// adminGroup returns the log that has the database admin. Drivers take its leader for the primary.
func (s *Server) adminGroup() lead.Group {
	switch o := &s.options; {
	case o.Shards != nil:
		return o.Shards.Of("admin")
	case o.Cluster != nil:
		return o.Cluster
	default:
		return lead.Alone
	}
}

// upstream is a client's connection to the leader.
type upstream struct {
	net.Conn
	user User
	view <-chan struct{} // Changed of the view by which it was opened
}

// ServeForwarded answers what another node forwards for one client. It trusts that node.
func (s *Server) ServeForwarded(ctx context.Context, conn net.Conn) {
	timeout := time.AfterFunc(pieceTimeMax, func() { _ = conn.Close() })
	greeting, err := readSmall(conn)
	if !timeout.Stop() || err != nil || value.Validate(greeting) != nil {
		_ = conn.Close()
		return
	}
	a := arguments{doc: greeting}
	user := User{Name: a.text("user"), Rights: api.Rights(a.count("rights"))}
	c := newConnection(s, conn)
	c.forwarded, c.client, c.login = true, a.text("client"), func() (User, error) { return user, a.err }
	s.serve(ctx, c)
}

// runAtLeader runs a command here or at another node. While the leader changes, it repeats a
// command that has written nothing, or that cannot be applied twice.
func (r *request) runAtLeader(ctx context.Context) error {
	repeatable := r.command.traits&writes == 0 && r.command.name != "getMore" || r.has("txnNumber")
	if r.step != nil {
		repeatable = r.step.ends
	}
	var open error // of an attempt that may be applied
	err := r.untilLeader(ctx, func(v lead.View) (again bool, err error) {
		r.beginReply(r.out[:0])
		if err = r.attempt(ctx, v); err == nil {
			return false, nil
		}
		switch classify(err, r.applied).Code {
		case notPrimary, shutdownInProgress:
			return !r.connection.forwarded, err
		case leaderChanged:
			open = err
			return repeatable && !r.connection.forwarded, err
		}
		return false, err
	})
	if err != nil && open != nil && r.command.traits&writes != 0 && !hasCode(err, document.NoSuchTransaction) {
		return open // a later failure does not undo that attempt
	}
	return err
}

// untilLeader repeats try while it asks for it, for as long as a client waits for a leader.
func (r *request) untilLeader(ctx context.Context, try func(lead.View) (again bool, err error)) error {
	wait := r.server.options.LeaderWait
	limited := r.timeLimit > 0 && r.timeLimit < wait && r.command.name != "getMore"
	if limited {
		wait = r.timeLimit
	}
	unfinished := false
	var err error
	for until, moved := time.Now().Add(wait), true; moved; {
		r.log = r.group()
		err = lead.Do(ctx, r.log, time.Until(until), func(v lead.View) (again bool, err error) {
			unfinished, err = try(v)
			moved = unfinished && r.group() != r.log
			return unfinished && !moved, err
		})
	}
	if unfinished && limited && ctx.Err() == nil {
		return errTimeLimit
	}
	return err
}

// noLeader marks the cause for which a command did not run.
func noLeader(cause error) error {
	if cause == nil {
		return nil
	}
	return leaderError{cause}
}

// leaderError is a kv.ErrNotLeader with the text of its cause.
type leaderError struct{ cause error }

func (e leaderError) Error() string { return e.cause.Error() }
func (e leaderError) Unwrap() error { return kv.ErrNotLeader }

func (r *request) attempt(ctx context.Context, v lead.View) error {
	if v.Err != nil {
		return noLeader(v.Err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer v.OnLoss(cancel)()
	if v.Here {
		return r.execute(ctx)
	}
	if r.connection.forwarded {
		return kv.ErrNotLeader
	}
	err := r.connection.reachLeader(ctx, r.log, v, r.user)
	if errors.Is(err, lead.ErrNoDoor) {
		err = fmt.Errorf("%w (mongo.listen has to be set on all nodes)", err)
	}
	if err != nil {
		return noLeader(err)
	}
	return r.forward(ctx)
}

// reachLeader keeps the connection to the leader while the view and the user's rights last.
func (c *connection) reachLeader(ctx context.Context, g lead.Group, v lead.View, user User) error {
	if u := c.upstream; u != nil && u.view == v.Changed && u.user == user {
		return nil
	}
	c.leaveLeader()
	conn, err := c.server.dialInTurn(ctx, g, v)
	if err != nil {
		return err
	}
	c.upstream = &upstream{conn, user, v.Changed}
	if _, err = conn.Write(object("user", user.Name, "rights", int(user.Rights), "client", c.client)); err != nil {
		c.leaveLeader()
	}
	return err
}

// dialsMax bounds the handshakes with leaders at a time. After an election all busy clients need one,
// and hundreds at once would keep the new leader from answering its members.
const dialsMax = 8

func (s *Server) dialInTurn(ctx context.Context, g lead.Group, v lead.View) (net.Conn, error) {
	wait, cancel := context.WithTimeout(ctx, s.options.LeaderWait)
	defer cancel()
	if err := s.dials.Acquire(wait, 1); err != nil {
		return nil, fmt.Errorf("other clients are connecting to the leader, %d at a time: %w", dialsMax, err)
	}
	defer s.dials.Release(1)
	return lead.Dial(ctx, g, v, Protocol)
}

func (c *connection) leaveLeader() {
	if u := c.upstream; u != nil {
		_, c.upstream = u.Close(), nil
	}
}

// forward sends the message to the leader, and reads the reply or its start.
func (r *request) forward(ctx context.Context) error {
	c, leader := r.connection, r.connection.upstream.Conn
	stop := context.AfterFunc(ctx, func() { _ = leader.Close() })
	_, err := leader.Write(r.message)
	var reply []byte
	length := 0
	if err == nil && !r.NoReply {
		stayed := c.onLeaving(func() { _ = leader.Close() }) // the leader ends only a write that waits
		reply, length, err = readStart(leader, r.out[:0], messageBytesMax)
		if !stayed() {
			err = errKilled
		}
	}
	if !stop() || err != nil {
		c.leaveLeader()
		if len(reply) < length {
			err = cmp.Or(err, ctx.Err())
		}
	}
	if err != nil && r.command.traits&writes == 0 {
		return errorf(leaderChanged, "the leader is lost: %v", err)
	} else if err != nil {
		return fmt.Errorf("the leader is lost: %w: %w", err, kv.ErrUnconfirmed)
	}
	if body := wire.ReplyBody(reply); len(reply) == length {
		switch code, _ := value.Get(body, "code").Int32OK(); code {
		case notPrimary, shutdownInProgress, leaderChanged:
			c.leaveLeader()
			return errorf(code, "%s", value.Text(value.Get(body, "errmsg")))
		}
	}
	r.out, r.unread, r.relayed = reply, length-len(reply), true
	return nil
}
