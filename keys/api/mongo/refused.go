package mongo

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
)

// Some applications ignore the error for a feature that Varve lacks. So the log names each one once.

// featuresMax bounds the logged features of one error code. Clients choose the names of unknown
// fields and stages, which must not crowd out the rest.
const featuresMax = 64

// lackedCommands are the unknown commands that applications rely on. Shells and monitoring tools
// probe for many others, and do well without them.
const lackedCommands = "mapReduce mapreduce bulkWrite applyOps createUser updateUser createRole " +
	"convertToCapped cloneCollectionAsCapped createSearchIndexes shardCollection"

const (
	usualRemedy   = "check that the application works without it; docs/keys/MONGODB.md lists what Varve lacks"
	expiryRemedy  = "an insert creates a plain collection, which grows without bound; create an index with expireAfterSeconds on a date field"
	indexRemedy   = "create an index with the key 1 on each field that queries use"
	concernRemedy = `use the write concern "majority"`
)

// remedies are by feature. Other features have usualRemedy.
var remedies = map[string]string{
	"a capped collection":      expiryRemedy,
	"a time-series collection": expiryRemedy,
	"a clustered collection":   expiryRemedy,
	"a view":                   "its name reads as an empty collection; run its pipeline in the application, or store the result with $out",
	"a text index":             "queries with $text fail too; use $regex or a search engine",
	"a geospatial index":       "geospatial queries fail too; index the coordinates as numbers, and query ranges",
	"a hashed index":           indexRemedy,
	"a wildcard index":         indexRemedy,
	"find.tailable":            "use a change stream",
	"this write concern":       concernRemedy,
	"this collation":           "an index with it is missing, even a unique one; choose a collation from docs/keys/COLLATIONS.md",
}

// refusals are the features that the log has named.
type refusals struct {
	mu     sync.Mutex
	byCode map[int32]map[string]bool
}

// add reports whether a feature is to be logged, and whether it is the last such one of its code.
func (f *refusals) add(code int32, feature string) (added, last bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byCode[code] == nil {
		f.byCode[code] = map[string]bool{}
	}
	logged := f.byCode[code]
	if logged[feature] || len(logged) == featuresMax {
		return false, false
	}
	logged[feature] = true
	return true, len(logged) == featuresMax
}

// refusedFeature names what Varve lacks, or returns "" for another error. It quotes no document.
func (r *request) refusedFeature(e *value.Error) string {
	if e.Feature != "" {
		return e.Feature
	}
	switch e.Code {
	case value.CommandNotFound:
		if listed(lackedCommands, r.where) {
			return "the command " + r.where
		}
	case unknownField, unknownStage, unknownAccumulator, value.InvalidPipelineOperator:
		return e.Message
	case searchNotEnabled:
		return "a search index"
	case unsatisfiableConcern, unknownConcern:
		return "this write concern"
	case document.NotInTransaction:
		return "this use of " + r.where + " in a transaction"
	case value.NotImplemented:
		if i := strings.LastIndexByte(e.Path, '$'); i >= 0 {
			return "this use of " + e.Path[i:]
		}
		return "this use of " + r.where
	}
	return ""
}

// logRefusal warns if err is the first refusal of a feature. Clients without a login cause no warning.
func (r *request) logRefusal(err error) {
	e := value.AsError(err)
	if e == nil || r.connection.login == nil && r.server.needsLogin() {
		return
	}
	feature := r.refusedFeature(e)
	if feature == "" {
		return
	}
	feature = fmt.Sprintf("%.200s", feature)
	added, last := r.server.refusals.add(e.Code, feature)
	if !added {
		return
	}
	log := r.server.options.Logger
	log.Warn("a MongoDB client asked for a feature that Varve lacks; each feature is logged once",
		"feature", feature, "collection", r.namespace(), "command", r.where, "code", e.Code,
		"client", r.connection.client, "remedy", cmp.Or(remedies[feature], usualRemedy))
	if last {
		log.Warn("further refused MongoDB features with this code are not logged", "code", e.Code, "limit", featuresMax)
	}
}

// namespace names the command's collection for the log. The command may be unknown or invalid.
func (r *request) namespace() string {
	collection := cmp.Or(value.Text(r.get(r.where)), value.Text(r.get("collection")), "$cmd")
	return fmt.Sprintf("%.100s.%.255s", value.Text(r.get("$db")), collection)
}
