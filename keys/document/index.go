package document

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/match"
	"github.com/varve-db/varve/keys/document/plan"
	"github.com/varve-db/varve/keys/document/value"
)

const (
	// IndexesMax bounds the indexes of a collection, that of _id included.
	IndexesMax        = 64
	indexNameBytesMax = 1 << 10
	indexSpecBytesMax = 16 << 10
	// invalidIndexOption is MongoDB's code InvalidIndexSpecificationOption.
	invalidIndexOption = 197
)

// Index declares an index.
type Index struct {
	// Name is made from the keys if it is empty: city_1_age_-1.
	Name string `json:"name" bson:"name"`
	// Keys has a path for each field, with 1 for ascending and -1 for descending.
	Keys   bson.Raw `json:"keys" bson:"keys"`
	Unique bool     `json:"unique,omitempty" bson:"unique,omitempty"`
	// Sparse leaves out documents that lack all its fields.
	Sparse bool `json:"sparse,omitempty" bson:"sparse,omitempty"`
	// Partial is a filter. The index leaves out documents that do not match it.
	Partial bson.Raw `json:"partial,omitempty" bson:"partial,omitempty"`
	// ExpireAfterSeconds has documents deleted that long after the date in the only field.
	ExpireAfterSeconds *int64 `json:"expire_after_seconds,omitempty" bson:"expire_after_seconds,omitempty"`
	// Collation orders the strings of the keys and of the filter. A new index without one takes the
	// default of its collection. A listed index without one orders them by their bytes.
	Collation bson.Raw `json:"collation,omitempty" bson:"collation,omitempty"`
	// Hidden keeps queries from using the index. It stays complete, unique and expiring.
	Hidden bool `json:"hidden,omitempty" bson:"hidden,omitempty"`
}

// IndexStatus describes an index.
type IndexStatus struct {
	Index `bson:",inline"`
	// State is "ready", "building" or "failed".
	State    string  `json:"state" bson:"state"`
	Progress float64 `json:"progress" bson:"progress"`
	Error    string  `json:"error,omitempty" bson:"error,omitempty"`
	Multikey bool    `json:"multikey" bson:"multikey"`
	Entries  int64   `json:"entries" bson:"entries"`
	Bytes    int64   `json:"bytes" bson:"bytes"`
	// Uses counts the queries on this node since Since.
	Uses  int64     `json:"uses" bson:"uses"`
	Since time.Time `json:"since" bson:"since"`
}

// idIndex stands for the order of the documents themselves.
var idIndex = Index{Name: "_id_", Keys: value.Field(idName, value.Int32(1)).Data}

// idleOptions change nothing in an index of the kind that Varve has.
var idleOptions = strings.Fields(`v ns background dropDups storageEngine default_language language_override textIndexVersion
	2dsphereIndexVersion coarsestIndexedLevel finestIndexedLevel bits min max bucketSize`)

// ParseIndex reads an index as MongoDB's createIndexes has it.
func ParseIndex(spec bson.Raw) (Index, error) { return parseIndex(spec, false) }

// ParseIndexLeniently is ParseIndex for ignoreUnknownIndexOptions.
func ParseIndexLeniently(spec bson.Raw) (Index, error) { return parseIndex(spec, true) }

func parseIndex(spec bson.Raw, lenient bool) (x Index, err error) {
	if err := value.Validate(spec); err != nil {
		return x, err
	}
	if keys := value.Get(spec, "key"); keys.Type == value.TypeDocument {
		if err := checkKind(keys.Data, value.Text(value.Get(spec, "name"))); err != nil {
			return x, err
		}
	}
	for name, v := range value.Fields(slices.Clone(spec)) {
		if err := x.setOption(name, v, lenient); err != nil {
			return x, err
		}
	}
	if x.Keys == nil {
		return x, value.Errorf(value.FailedToParse, "key", "an index needs its keys")
	}
	return x, nil
}

func (x *Index) setOption(name string, v value.Value, lenient bool) error {
	wanted := v.Type
	switch name {
	case "key":
		x.Keys, wanted = v.Data, value.TypeDocument
	case "name":
		x.Name, wanted = value.Text(v), value.TypeString
	case "partialFilterExpression":
		x.Partial, wanted = v.Data, value.TypeDocument
	case "collation":
		x.Collation, wanted = v.Data, value.TypeDocument
	case "unique":
		x.Unique = value.Truthy(v)
	case "sparse":
		x.Sparse = value.Truthy(v)
	case "hidden":
		x.Hidden = value.Truthy(v)
		if x.Hidden {
			wanted = value.TypeBool
		}
	case "expireAfterSeconds":
		seconds, whole := value.Integer(v)
		if x.ExpireAfterSeconds = &seconds; !whole {
			wanted = value.TypeInt32
		}
	case "prepareUnique", "clustered", "weights", "wildcardProjection": // MongoDB does not ignore these
		if value.Truthy(v) {
			return value.Lacking("the index option "+name, cannotCreate(name, "this option is not supported"))
		}
	default:
		if !lenient && !slices.Contains(idleOptions, name) {
			return value.Errorf(invalidIndexOption, name, "an index has no such option here")
		}
	}
	if v.Type != wanted {
		return value.Errorf(value.TypeMismatch, name, "it must be of type %s, not %s", value.TypeName(wanted), value.TypeName(v.Type))
	}
	return nil
}

// checkKind refuses the other kinds of index that MongoDB has. The name may be empty.
func checkKind(keys bson.Raw, name string) error {
	for dotted, v := range value.Fields(keys) {
		kind := value.Text(v)
		switch {
		case kind == "text" || kind == "hashed":
		case strings.HasPrefix(kind, "2d") || kind == "geoHaystack":
			kind = "geospatial"
		case strings.HasSuffix(dotted, "$**"):
			kind = "wildcard"
		default:
			continue
		}
		return value.Lacking("a "+kind+" index", cannotCreate("key."+dotted,
			"%.200s is a %s index, which is not supported; the keys of an index are 1 or -1", cmp.Or(name, "this"), kind))
	}
	return nil
}

// Spec writes the index as MongoDB's listIndexes has it.
func (x Index) Spec() bson.Raw {
	var b value.Builder
	b.Add("v", value.Int32(2))
	b.Add("key", value.Document(x.Keys))
	b.Add("name", value.String(x.Name))
	if x.Unique {
		b.Add("unique", value.True)
	}
	if x.Hidden {
		b.Add("hidden", value.True)
	}
	if x.Sparse {
		b.Add("sparse", value.True)
	}
	if x.Partial != nil {
		b.Add("partialFilterExpression", value.Document(x.Partial))
	}
	if x.ExpireAfterSeconds != nil {
		b.Add("expireAfterSeconds", value.Int(*x.ExpireAfterSeconds))
	}
	if x.Collation != nil {
		b.Add("collation", value.Document(x.Collation))
	}
	return b.Raw()
}

// isNamedBy reports whether v is the name or the keys of the index.
func (x Index) isNamedBy(v value.Value) bool {
	if v.Type == value.TypeString {
		return value.Text(v) == x.Name
	}
	return value.Equal(v, value.Document(x.Keys))
}

// compileIndex checks an index from outside, and gives it its name.
func compileIndex(given Index, oldTables bool) (_ *index, err error) {
	x := &index{declaredIndex: declaredIndex{Index: given}}
	if size := len(given.Keys) + len(given.Partial); size > indexSpecBytesMax {
		return nil, cannotCreate("", "its keys and its filter have %d bytes, the limit is %d", size, indexSpecBytesMax)
	}
	var name []string
	if x.fields, name, err = parseKeys(given.Keys); err != nil {
		return nil, err
	}
	by, err := collation.Parse(given.Collation)
	if err != nil {
		return nil, err
	}
	if given.Collation != nil && value.Len(given.Collation) == 0 {
		return nil, value.Errorf(value.BadValue, "collation", "it needs a locale")
	}
	by = by.WithOldTables(oldTables)
	x.Collation = by.Spec()
	for i := range x.fields {
		x.fields[i].Collation = by
	}
	x.Name = cmp.Or(x.Name, strings.Join(name, "_"))
	if x.Name == "*" || len(x.Name) > indexNameBytesMax || strings.IndexByte(x.Name, 0) >= 0 || !utf8.ValidString(x.Name) {
		return nil, cannotCreate("name", "it is UTF-8 of at most %d bytes, without zero bytes, and not *", indexNameBytesMax)
	}
	if seconds := x.ExpireAfterSeconds; seconds != nil {
		if *seconds < 0 || *seconds > math.MaxInt32 || len(x.fields) > 1 || slices.Equal(x.fields[0].Path, value.Path{idName}) {
			return nil, cannotCreate("expireAfterSeconds", "it is from 0 to %d, on an index of one field that is not _id", math.MaxInt32)
		}
	}
	if x.Partial == nil {
		return x, nil
	}
	if x.Sparse {
		return nil, cannotCreate("sparse", "an index is either sparse or partial")
	}
	if err := checkDocument(x.Partial, "partialFilterExpression"); err != nil {
		return nil, err
	}
	if x.partial, err = match.CompileIn(x.Partial, expr.Scope{Collation: by}); err != nil {
		return nil, err
	}
	return x, plan.CheckPartial(x.partial)
}

// parseKeys returns the fields of an index, and the parts of its default name.
func parseKeys(keys bson.Raw) (fields []indexkey.Field, name []string, err error) {
	if err := checkDocument(keys, "key"); err != nil {
		return nil, nil, err
	}
	if err := checkKind(keys, ""); err != nil {
		return nil, nil, err
	}
	for dotted, v := range value.Fields(keys) {
		place := "key." + dotted
		path, err := value.ParseFieldPath(dotted, "")
		switch {
		case err != nil:
			return nil, nil, cannotCreate(place, "%v", err)
		case !value.IsNumber(v) || value.IsNaN(v) || value.Float(v) == 0:
			return nil, nil, cannotCreate(place, "it must be 1 or -1, not %s", value.Brief(v))
		case len(path) > indexkey.PathDepthMax:
			return nil, nil, cannotCreate(place, "a path has at most %d components", indexkey.PathDepthMax)
		case slices.ContainsFunc(fields, func(f indexkey.Field) bool { return slices.Equal(f.Path, path) }):
			return nil, nil, cannotCreate(place, "the index has this field twice")
		}
		fields = append(fields, indexkey.NewField(path, value.Float(v) < 0))
		name = append(name, dotted, strings.TrimSuffix(value.Brief(v), ".0"))
	}
	if len(fields) == 0 || len(fields) > indexkey.FieldsMax {
		return nil, nil, cannotCreate("key", "an index has 1 to %d fields", indexkey.FieldsMax)
	}
	return fields, name, nil
}

func cannotCreate(place, format string, args ...any) error {
	return value.Errorf(value.CannotCreateIndex, place, format, args...)
}

func (c *collection) indexStatuses() []IndexStatus {
	all := []IndexStatus{{Index: idIndex, State: "ready", Progress: 1, Entries: c.state.documents, Uses: c.cache.usesOf(0), Since: c.cache.since}}
	all[0].Collation = c.definition.Collation
	for i, x := range c.definition.indexes {
		counters := &c.state.indexes[i]
		status := IndexStatus{
			Index: x.Index, State: "ready", Progress: 1, Multikey: counters.multikey(),
			Entries: counters.entries, Bytes: counters.bytes, Uses: c.cache.usesOf(x.ID), Since: c.cache.since,
		}
		if x.Build != nil {
			status.State, status.Progress = "building", x.Build.progress()
		} else if x.Failure != nil {
			status.State, status.Progress, status.Error = "failed", 0, x.Failure.Message
		}
		all = append(all, status)
	}
	return all
}
