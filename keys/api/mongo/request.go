package mongo

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/api/mongo/wire"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
)

const (
	// commandBytesMax and commandDepthMax leave room for what a command wraps around a document.
	commandBytesMax = value.DocumentBytesMax + 16<<10
	commandDepthMax = value.DepthMax + 20
)

// request is one command with its reply.
type request struct {
	wire.Request
	arguments
	message    []byte
	server     *Server
	connection *connection
	command    *command
	database   string
	user       User
	session    string        // the id of lsid; empty: none
	step       *step         // nil outside of a transaction
	timeLimit  time.Duration // maxTimeMS; 0: none
	horizon    time.Time     // operationTime; zero: the reply has none

	knownCounter int64 // of the last topologyVersion that the client of a hello has got

	out       []byte
	bodyStart int        // in out
	relayed   bool       // out is the leader's reply
	unread    int        // bytes of it that out lacks
	log       lead.Group // that has the database, in a cluster
	// applied says that a part of a write is stored, whatever error follows.
	applied bool
}

// commonFields may be in any command.
const commonFields = "$db lsid txnNumber $clusterTime $readPreference readConcern writeConcern maxTimeMS comment " +
	"apiVersion apiStrict apiDeprecationErrors"

// run checks a command, and has it executed on this node or on the leader.
func (r *request) run(ctx context.Context) error {
	r.horizon = r.server.documents.Horizon()
	if err := r.findCommand(); err != nil {
		return err
	}
	if r.err = r.authorize(); r.err == nil {
		r.readCommon()
	}
	if r.err != nil {
		r.command.record(0, r.err)
		return r.err
	}
	if r.isWaitingHello() {
		return r.monitor(ctx)
	}
	if r.command.traits&(reads|writes|atLeader) == 0 {
		return r.execute(ctx)
	}
	if r.step != nil {
		defer r.pinSession()()
		defer r.connection.endWrite() // the start of a transaction may wait too
	} else if r.command.traits&writes != 0 {
		r.connection.write.replies = !r.NoReply
		defer r.connection.endWrite()
	}
	if r.command.traits&writes == 0 && !r.NoReply {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer r.connection.watch(func() { cancel(errKilled) })()
		if r.command.needs&api.Read != 0 && !r.connection.forwarded {
			return r.readWhilePermitted(ctx)
		}
	}
	return r.runAnywhere(ctx)
}

// runAnywhere runs a command at the leader, or here if the node is alone.
func (r *request) runAnywhere(ctx context.Context) error {
	if r.server.clustered() {
		return r.runAtLeader(ctx)
	}
	return r.execute(ctx)
}

func (r *request) execute(ctx context.Context) (err error) {
	began := r.server.options.Now()
	defer func() {
		r.command.record(r.server.options.Now().Sub(began), err)
		if err == nil {
			r.replyIgnored()
		}
	}()
	if r.command.traits&(reads|writes) == 0 {
		return r.handle(ctx)
	}
	ctx, end := r.beginOperation(ctx, began, r.timeLimit)
	defer end()
	r.err = nil // of an earlier attempt
	takesSnapshot := r.step == nil && r.command.traits&reads != 0 || r.step != nil && r.step.starts
	if takesSnapshot && r.server.clustered() {
		err = noLeader(r.log.Barrier(ctx))
	}
	if err == nil {
		err = r.handle(ctx)
	}
	return withCause(ctx, err)
}

// replyIgnored names the options that have no effect. Many URLs have them, so they are not refused.
func (r *request) replyIgnored() {
	var ignored []string
	if value.Truthy(r.get("apiStrict")) {
		ignored = append(ignored, "apiStrict")
	}
	if value.Truthy(value.Get(r.object("writeConcern"), "wtimeout")) {
		ignored = append(ignored, "wtimeout")
	}
	if ignored != nil {
		r.reply("ignored", ignored)
	}
}

// withCause adds why an operation's context has ended to an error that this may have caused.
func withCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(err, cause) && value.AsError(err) == nil {
		return errors.Join(cause, err)
	}
	return err
}

func (r *request) findCommand() error {
	if len(r.Body) > commandBytesMax {
		return errorf(value.ObjectTooLarge, "the command has %d bytes, the limit is %d", len(r.Body), commandBytesMax)
	}
	if err := value.ValidateDepth(r.Body, commandDepthMax); err != nil {
		return err
	}
	r.doc = r.Body
	if name, inner := value.First(r.doc); r.Legacy && (name == "$query" || name == "query") && inner.Type == value.TypeDocument {
		r.doc = inner.Data
	}
	r.where, _ = value.First(r.doc)
	r.command = r.variant(r.server.commands[r.where])
	if r.Legacy {
		r.database, _, _ = strings.Cut(r.Namespace, ".")
		if r.IsLegacyFind() {
			return errorf(legacyFind, "OP_QUERY is only for the handshake, not for a find: use a newer driver")
		}
		if r.command == nil || r.command.name != "hello" && r.command.name != "buildInfo" {
			return errorf(unsupportedQuery, "OP_QUERY is only for the handshake, not for %.100s: use a newer driver", r.where)
		}
		return nil
	}
	if r.command == nil {
		return errorf(value.CommandNotFound, "no such command: '%.100s'", r.where)
	}
	r.require("$db")
	r.database = r.text("$db")
	return r.err
}

// readCommon refuses unknown fields, and checks those that all commands share.
func (r *request) readCommon() {
	r.session = sessionID(r.object("lsid"))
	if r.has("autocommit") || r.has("startTransaction") {
		r.readStep()
	}
	if r.command.traits&anyFields == 0 {
		r.allow(r.where, r.command.fields, commonFields, stepFields)
	}
	for _, s := range r.Sequences {
		if s.Name != r.command.sequence || r.has(s.Name) {
			r.fail(errorf(unknownField, "%s accepts no sequence '%.100s', or has such a field already", r.where, s.Name))
		}
	}
	if r.command.traits&adminOnly != 0 && r.database != "admin" {
		r.fail(errorf(value.Unauthorized, "%s may only be run against the admin database.", r.where))
	}
	if r.database == "" || strings.ContainsAny(r.database, "./\\ \"\x00") {
		r.fail(errorf(value.InvalidNamespace, "Invalid database name: '%.100s'", r.database))
	}
	if r.has("apiVersion") && r.text("apiVersion") != "1" {
		r.fail(errorf(apiVersionError, `API version must be "1"`))
	}
	if r.isRetryable() && r.command.traits&retryable == 0 {
		r.fail(errorf(notRetryable, "txnNumber is only for retryable writes, and %s is none", r.where))
	} else if r.has("txnNumber") && r.session == "" {
		r.fail(errorf(value.InvalidOptions, "txnNumber needs a session"))
	}
	millis := r.count("maxTimeMS")
	if millis > math.MaxInt32 {
		r.fail(errorf(value.BadValue, "maxTimeMS is %d, the limit is %d", millis, math.MaxInt32))
	}
	r.timeLimit = time.Duration(millis) * time.Millisecond
	r.checkConcerns()
}

// isRetryable reports whether the command has a number of its own, so that it is applied once at most.
func (r *request) isRetryable() bool { return r.step == nil && r.has("txnNumber") }

// checkConcerns refuses what Varve cannot promise. Reads are linearizable and writes are synced
// on a majority, which satisfies all weaker concerns.
func (r *request) checkConcerns() {
	read := r.nested("readConcern")
	read.allow("level afterClusterTime provenance atClusterTime")
	switch level := read.text("level"); {
	case r.step != nil && (level == "available" || level == "linearizable"):
		r.fail(errorf(value.InvalidOptions, "the readConcern of a transaction is local, majority or snapshot"))
	case level == "snapshot" && r.step == nil || read.has("atClusterTime"):
		r.fail(unsupported("reading at a point in time"))
	case !slices.Contains([]string{"", "local", "available", "majority", "linearizable", "snapshot"}, level):
		r.fail(errorf(value.BadValue, "'%.100s' is no level of readConcern", level))
	}
	write := r.nested("writeConcern")
	write.allow("w j fsync wtimeout provenance")
	if w := write.get("w"); value.IsNumber(w) && write.count("w") > 1 {
		r.fail(errorf(unsatisfiableConcern, `w is %s: Varve acknowledges a write when a majority has it; use "majority"`, value.Brief(w)))
	} else if write.has("w") && !value.IsNumber(w) && value.Text(w) != "majority" {
		r.fail(errorf(unknownConcern, `w is %s: the only mode is "majority"`, value.Brief(w)))
	}
	r.fail(read.err)
	r.fail(write.err)
}

// collection returns the full name of the collection that the command's first field names.
func (r *request) collection() string { return r.collectionIn(&r.arguments) }

func (r *request) collectionIn(command *arguments) string {
	_, v := value.First(command.doc)
	if v.Type != value.TypeString {
		command.fail(errorf(value.InvalidNamespace, "collection name has invalid type %s", value.TypeName(v.Type)))
	}
	name := r.database + "." + value.Text(v)
	command.fail(document.CheckName(name))
	return name
}

// statements returns the documents of the command's list, from its sequence or its body.
func (r *request) statements() (list []bson.Raw) {
	if len(r.Sequences) == 0 {
		r.require(r.command.sequence)
		list = r.objects(r.command.sequence)
	} else {
		list = make([]bson.Raw, len(r.Sequences[0].Documents))
		for i, statement := range r.Sequences[0].Documents {
			list[i] = statement
		}
	}
	if len(list) == 0 || len(list) > statementsMax {
		r.fail(errorf(invalidLength, "Write batch sizes must be between 1 and %d. Got %d operations.", statementsMax, len(list)))
	}
	return list
}
