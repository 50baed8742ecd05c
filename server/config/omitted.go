package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/ingest/scrape/discoveries"
	"github.com/varve-db/varve/rules/definition"
)

// Omission is a part of a configuration file that is not in force.
type Omission struct {
	Job    bool   `json:"-"`              // Name is a scrape job's, not a section's
	Name   string `json:"name"`           // dotted for a section
	Kind   string `json:"kind,omitempty"` // the kind of discovery, if only that is left out
	Tag    string `json:"tag,omitempty"`  // the build tag that has Kind
	File   string `json:"file"`
	Line   int    `json:"line"`
	Reason string `json:"reason"`
	// FailsCheck marks a mistake that varve check-config refuses even without config.strict.
	// A server starts in spite of it, since to stop would lose more.
	FailsCheck bool `json:"-"`
}

// String says where the part stands and why it is left out.
func (o Omission) String() string {
	if o.Job {
		return fmt.Sprintf("%s:%d: job %q: %s", o.File, o.Line, o.Name, o.Reason)
	}
	return fmt.Sprintf("%s:%d: %s: %s", o.File, o.Line, o.Name, o.Reason)
}

// Omitted returns the parts of the configuration files that are not in force.
func (c Config) Omitted() []Omission {
	return slices.Concat(c.Scrape.omitted.all(), c.Scrape.Forward.omitted(), c.Alertmanager.omitted.all())
}

// omissions is an immutable list behind a pointer, which keeps Config comparable. Nil
// is the empty list.
type omissions []Omission

func (o *omissions) all() []Omission {
	if o == nil {
		return nil
	}
	return *o
}

// with returns the list followed by the omissions found in one file, sorted by line.
func (o *omissions) with(path string, found []Omission) *omissions {
	if len(found) == 0 {
		return o
	}
	for i := range found {
		found[i].File = path
	}
	slices.SortStableFunc(found, func(a, b Omission) int { return cmp.Compare(a.Line, b.Line) })
	longer := omissions(slices.Concat(o.all(), found))
	return &longer
}

// foreignSections are the keys of Prometheus's file that Varve leaves out, each with
// the reason.
var foreignSections = map[string]string{
	"remote_read":       "Varve queries only its own data: copy older data with varve import",
	"runtime":           "Varve sizes its garbage collector by storage.memory",
	"tracing":           "Varve sends no traces",
	tsdbKey:             "Varve keeps data by retention.time and retention.size", // tsdbSection.explain says more
	"storage.exemplars": "Varve stores exemplars on disk with their samples",

	"global.query_log_file":         "Varve writes no query log",
	"global.query_max_series":       "use query.max-series",
	"global.query_max_samples_read": "use query.max-samples",
	"global.query_max_duration":     "use query.timeout",
}

// prune returns a document of readDocument without the parts that are left out, and
// records them. All that stays keeps its line.
func (s *Scrape) prune(path string, document []byte) ([]byte, error) {
	var parsed yaml.Node
	if err := yaml.Unmarshal(document, &parsed); err != nil || len(parsed.Content) == 0 {
		return nil, atLines(path, err)
	}
	root := parsed.Content[0]
	found := cutSections(root, "", foreignSections)
	var places []Omission
	for _, job := range child(root, "scrape_configs").Content {
		owner := Omission{Job: true, Name: child(job, "job_name").Value, Line: job.Line}
		places = append(places, owner)
		found = append(found, cutDiscoveries(job, owner)...)
		found = append(found, cutSections(job, "scrape_configs.", vmagentTuning)...)
	}
	for i, set := range child(child(root, "alerting"), "alertmanagers").Content {
		owner := Omission{Name: alertmanagersName(i), Line: set.Line}
		places = append(places, owner)
		found = append(found, cutDiscoveries(set, owner)...)
	}
	if warning := definition.PlaceholderWarning(document); warning != "" {
		s.placeholders += path + ": " + warning + "\n"
	}
	s.places = s.places.with(path, places)
	s.omitted = s.omitted.with(path, found)
	return expand(path, root)
}

// cutSections removes the keys whose dotted names have a reason. It does not report
// empty ones, which generated files often have.
func cutSections(mapping *yaml.Node, prefix string, reasons map[string]string) (found []Omission) {
	cutKeys(mapping, func(key, value *yaml.Node) bool {
		name := prefix + key.Value
		reason, foreign := reasons[name]
		if !foreign {
			found = append(found, cutSections(value, name+".", reasons)...)
		} else if !emptyNode(value) {
			found = append(found, Omission{Name: name, Line: key.Line, Reason: reason})
		}
		return foreign
	})
	return found
}

// cutDiscoveries removes the kinds of discovery that this build lacks from a job or
// a set of Alertmanagers. Its other kinds stay.
func cutDiscoveries(mapping *yaml.Node, owner Omission) (found []Omission) {
	cutKeys(mapping, func(key, value *yaml.Node) bool {
		if !strings.HasSuffix(key.Value, discoveries.Suffix) || slices.Contains(discoveries.Linked(), key.Value) {
			return false
		}
		o := owner
		o.Kind, o.Line = key.Value, key.Line
		if slices.Contains(discoveries.All(), o.Kind) {
			o.Tag = discoveries.Tag
			o.Reason = fmt.Sprintf("this build has no %s: use a release, or make build TAGS=%s", o.Kind, o.Tag)
		} else {
			o.Reason = fmt.Sprintf("%s is not a known kind of discovery%s", o.Kind, Suggest(o.Kind, append(discoveries.All(), "static_configs")))
		}
		if !emptyNode(value) {
			found = append(found, o)
		}
		return true
	})
	return found
}

func emptyNode(n *yaml.Node) bool {
	return len(n.Content) == 0 && (n.Value == "" || n.Tag == "!!null")
}

// cutKeys removes the entries for which cut returns true from a mapping, and from the
// mappings merged into it with <<.
func cutKeys(mapping *yaml.Node, cut func(key, value *yaml.Node) bool) {
	if mapping.Kind != yaml.MappingNode {
		return
	}
	var kept []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		key, value := pair[0], pair[1]
		switch {
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			for _, merged := range value.Content {
				cutKeys(merged, cut)
			}
		case key.Tag == "!!merge":
			cutKeys(value, cut)
		case cut(key, value):
			continue
		}
		kept = append(kept, key, value)
	}
	mapping.Content = kept
}

// child returns the value of a key in a mapping, or an empty node.
func child(mapping *yaml.Node, name string) *yaml.Node {
	found := &yaml.Node{}
	cutKeys(mapping, func(key, value *yaml.Node) bool {
		if key.Value == name {
			found = value
		}
		return false
	})
	return found
}
