package monitors

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/varve-db/varve/internal/operator"
)

// objectID names an object.
type objectID struct {
	kind            operator.Kind
	namespace, name string
}

// String returns what the names of the object's jobs begin with, and the source of its groups.
func (id objectID) String() string {
	return strings.ToLower(string(id.kind[:1])) + string(id.kind[1:]) + "/" + id.namespace + "/" + id.name
}

func (id objectID) compare(other objectID) int {
	return cmp.Or(cmp.Compare(id.namespace, other.namespace), cmp.Compare(id.name, other.name), cmp.Compare(id.kind, other.kind))
}

// version is what counts of an object. It lacks the status, which a running Operator rewrites.
type version struct {
	Kind     operator.Kind `json:"kind"`
	Metadata struct {
		Namespace string            `json:"namespace"`
		Name      string            `json:"name"`
		Labels    map[string]string `json:"labels,omitempty"`
		// Created is in RFC 3339 and UTC, so its text sorts by time.
		Created         string `json:"creationTimestamp,omitempty"`
		ResourceVersion string `json:"resourceVersion,omitempty"`
	} `json:"metadata"`
	Spec json.RawMessage `json:"spec,omitempty"`
}

func (v *version) id() objectID { return objectID{v.Kind, v.Metadata.Namespace, v.Metadata.Name} }

// sameSpec reports whether two versions of an object give the same jobs and groups. Either may be nil.
func (v *version) sameSpec(other *version) bool {
	return v != nil && other != nil && string(v.Spec) == string(other.Spec)
}

func (v *version) text() []byte {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // An expression with > keeps its bytes.
	_ = encoder.Encode(v)        // A decoder has read all of it.
	return []byte(text.String())
}
