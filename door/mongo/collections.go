package mongo

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/model/document/value"
)

const (
	schemaFields  = "validator validationLevel validationAction"
	createRefused = "capped size max timeseries expireAfterSeconds clusteredIndex viewOn pipeline collation " +
		"changeStreamPreAndPostImages encryptedFields storageEngine indexOptionDefaults"
)

func (r *request) listDatabases(ctx context.Context) error {
	filter, nameOnly := r.object("filter"), r.flag("nameOnly")
	collections, err := r.server.documents.List(ctx, "")
	if r.fail(err); r.err != nil {
		return r.err
	}
	sizes := map[string]int64{}
	for _, c := range collections {
		database, _, _ := strings.Cut(c.Name, ".")
		sizes[database] += c.Bytes + c.IndexBytes
	}
	var list []bson.Raw
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		list = append(list, object("name", name, "sizeOnDisk", when(!nameOnly, sizes[name]), "empty", when(!nameOnly, false)))
	}
	list, err = filtered(list, filter)
	var total int64
	for _, database := range list {
		total += sizes[value.Text(value.Get(database, "name"))]
	}
	r.reply("databases", list, "totalSize", when(!nameOnly, total), "totalSizeMb", when(!nameOnly, total>>20))
	return err
}

func (r *request) listCollections(ctx context.Context) error {
	filter, nameOnly, size := r.object("filter"), r.flag("nameOnly"), r.cursorOption()
	collections, err := r.server.documents.List(ctx, r.database)
	if r.fail(err); r.err != nil {
		return r.err
	}
	var list []bson.Raw
	for _, c := range collections {
		list = append(list, object("name", strings.TrimPrefix(c.Name, r.database+"."), "type", "collection", "options", schemaOptions(c.Schema),
			"info", object("readOnly", false, "uuid", collectionUUID(c.ID)), "idIndex", object("v", 2, "key", object("_id", 1), "name", "_id_")))
	}
	if list, err = filtered(list, filter); err != nil {
		return err
	}
	for i := 0; nameOnly && i < len(list); i++ {
		list[i] = object("name", value.Get(list[i], "name"), "type", "collection")
	}
	return r.replyList(ctx, r.database+".$cmd.listCollections", list, size)
}

func collectionUUID(id uint64) value.Value {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(nil, id))
	return uuidValue(sum[:16])
}

// schemaOptions returns a schema as the options of create.
func schemaOptions(s *document.Schema) bson.Raw {
	if s == nil || value.Len(s.Validator) == 0 && !s.Moderate && !s.Warn {
		return object()
	}
	level, action := "strict", "error"
	if s.Moderate {
		level = "moderate"
	}
	if s.Warn {
		action = "warn"
	}
	return object("validator", s.Validator, "validationLevel", level, "validationAction", action)
}

// nextSchema returns the schema that the command's options make of the present one, or of none.
func (r *request) nextSchema(present *document.Schema) document.Schema {
	next := document.Schema{Version: 1}
	if present != nil {
		next = document.Schema{Version: present.Version + 1, Validator: present.Validator, Warn: present.Warn, Moderate: present.Moderate}
	}
	if r.has("validator") {
		if next.Validator = r.object("validator"); value.Len(next.Validator) == 0 {
			next.Validator = nil
		}
	}
	switch level := r.text("validationLevel"); level {
	case "":
	case "strict", "moderate":
		next.Moderate = level == "moderate"
	case "off":
		r.fail(unsupported("validationLevel off (an empty validator ends validation)"))
	default:
		r.fail(errorf(value.BadValue, "validationLevel is none of strict and moderate"))
	}
	switch action := r.text("validationAction"); action {
	case "":
	case "error", "warn":
		next.Warn = action == "warn"
	default:
		r.fail(errorf(value.BadValue, "validationAction is none of error and warn"))
	}
	return next
}

// create succeeds for a collection that exists with the same options.
func (r *request) create(ctx context.Context) error {
	r.refuse(createRefused)
	name, schema := r.collection(), r.nextSchema(nil)
	idIndex := r.nested("idIndex")
	idIndex.refuse("collation")
	if r.fail(idIndex.err); r.has("autoIndexId") && !r.flag("autoIndexId") {
		r.fail(unsupported("a collection without an index on _id"))
	}
	if r.err != nil {
		return r.err
	}
	store, wanted := r.server.documents, schemaOptions(&schema)
	present, err := store.Describe(ctx, name)
	if hasCode(err, value.NamespaceNotFound) {
		if value.Len(wanted) == 0 {
			err = store.Create(ctx, name)
		} else {
			_, err = store.SetSchema(ctx, name, schema)
		}
		if !hasCode(err, value.NamespaceExists) && !errors.Is(err, document.ErrConditionFailed) {
			return err
		}
		present, err = store.Describe(ctx, name) // another client was faster
	}
	if err == nil && !bytes.Equal(schemaOptions(present.Schema), wanted) {
		return errorf(value.NamespaceExists, "namespace '%s' already exists, but with different options", name)
	}
	return err
}

func (r *request) collMod(ctx context.Context) error {
	r.refuse(createRefused)
	name, index := r.collection(), r.nested("index")
	index.allow("name keyPattern expireAfterSeconds hidden unique prepareUnique")
	index.refuse("hidden unique prepareUnique")
	which, seconds := index.typed("keyPattern", value.TypeDocument), index.count("expireAfterSeconds")
	if index.has("name") {
		which = index.typed("name", value.TypeString)
	}
	if r.has("index") && (!index.has("expireAfterSeconds") || index.has("name") == index.has("keyPattern")) {
		index.fail(errorf(value.InvalidOptions, "index needs expireAfterSeconds, and one of name and keyPattern"))
	}
	if r.fail(index.err); r.err != nil {
		return r.err
	}
	present, err := r.server.documents.Describe(ctx, name)
	r.fail(err)
	schema := r.nextSchema(present.Schema)
	if r.err == nil && r.has("index") {
		r.fail(r.server.documents.SetExpiry(ctx, name, value.ToRaw(which), seconds))
		r.applied = r.err == nil
		r.reply("expireAfterSeconds_new", seconds)
	}
	if r.err != nil || bytes.Equal(schemaOptions(present.Schema), schemaOptions(&schema)) {
		return r.err
	}
	if _, err = r.server.documents.SetSchema(ctx, name, schema); errors.Is(err, document.ErrConditionFailed) {
		return errorf(value.WriteConflict, "another client changed the schema of %s at the same time", name)
	}
	return err
}

// drop succeeds for a collection that does not exist.
func (r *request) drop(ctx context.Context) error {
	name := r.collection()
	if r.err != nil {
		return r.err
	}
	err := r.server.documents.Drop(ctx, name)
	if hasCode(err, value.NamespaceNotFound) {
		return nil
	}
	r.reply("ns", name)
	return err
}

func (r *request) dropDatabase(ctx context.Context) error {
	dropped, err := r.server.documents.DropDatabase(ctx, r.database)
	r.applied = dropped > 0
	return err
}

func (r *request) renameCollection(ctx context.Context) error {
	r.require("to")
	from, to, dropTarget := r.text("renameCollection"), r.text("to"), r.flag("dropTarget")
	if err := cmp.Or(r.err, document.CheckName(from), document.CheckName(to)); err != nil {
		return err
	}
	return r.server.documents.Rename(ctx, from, to, dropTarget)
}
