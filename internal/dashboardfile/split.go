package dashboardfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// ErrNone says that manifests are valid, and hold no dashboard.
var ErrNone = errors.New("the file has no dashboard: no ConfigMap in it has a .json entry with panels")

// Entry is one dashboard.
type Entry struct {
	Name    string // of its resource, and of its entry in a ConfigMap
	Content []byte // JSON, which may be compressed or invalid
}

var (
	resourceLine = regexp.MustCompile(`(?m)^[ -]*["']?(apiVersion|kind|elements)["']? *:`)
	// panelsKey tells a dashboard, also a broken one, from the settings of another program.
	panelsKey = regexp.MustCompile(`"(panels|rows|elements)"\s*:`)
)

// isJSON is false for a template of Helm, which begins with two braces.
func isJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	return bytes.HasPrefix(text, []byte("{")) && !bytes.HasPrefix(text, []byte("{{"))
}

// IsManifest reports whether a text in UTF-8 needs Split. The JSON of a dashboard does not.
func IsManifest(text []byte) bool {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return false
	}
	if !isJSON(text) {
		return resourceLine.Match(text)
	}
	var first struct{ Kind string }
	if json.NewDecoder(bytes.NewReader(text)).Decode(&first) != nil {
		return false
	}
	return first.Kind == "ConfigMap" || first.Kind == "GrafanaDashboard" || strings.HasSuffix(first.Kind, "List")
}

// Split returns at least one dashboard, or an error. It skips resources of other kinds.
func Split(text []byte) ([]Entry, error) {
	documents, err := decodeDocuments(text)
	if err != nil {
		return nil, err
	}
	all, err := appendEntries(nil, documents)
	if err == nil && len(all) == 0 {
		return nil, ErrNone
	}
	return all, err
}

func asObject(value any) map[string]any {
	fields, _ := value.(map[string]any)
	return fields
}

func asText(value any) string {
	text, _ := value.(string)
	return text
}

func appendEntries(all []Entry, value any) (_ []Entry, err error) {
	if list, ok := value.([]any); ok {
		for _, item := range list {
			all, err = appendEntries(all, item)
			if err != nil {
				return nil, err
			}
		}
		return all, nil
	}
	resource := asObject(value)
	name := fmt.Sprintf("%.253s", asText(asObject(resource["metadata"])["name"]))
	switch kind := asText(resource["kind"]); {
	case strings.HasSuffix(kind, "List"):
		return appendEntries(all, resource["items"])
	case kind == "GrafanaDashboard" && asObject(resource["spec"])["json"] != nil: // of the Grafana Operator
		return append(all, Entry{name, []byte(asText(asObject(resource["spec"])["json"]))}), nil
	case kind == "GrafanaDashboard", strings.HasPrefix(kind, "Dashboard"), resource["elements"] != nil:
		content, err := json.Marshal(resource)
		return append(all, Entry{name, content}), err
	case kind == "ConfigMap", kind == "": // The API of Kubernetes leaves out the kind of a list's items.
		return appendConfigMap(all, name, resource)
	}
	return all, nil
}

func appendConfigMap(all []Entry, name string, resource map[string]any) ([]Entry, error) {
	data := asObject(resource["data"])
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if text := asText(data[key]); strings.HasSuffix(key, ".json") && panelsKey.MatchString(text) {
			all = append(all, Entry{name + "/" + key, []byte(text)})
		}
	}
	binary := asObject(resource["binaryData"])
	for _, key := range slices.Sorted(maps.Keys(binary)) {
		if !strings.HasSuffix(strings.TrimSuffix(key, ".gz"), ".json") {
			continue
		}
		content, err := base64.StdEncoding.DecodeString(asText(binary[key]))
		if err != nil {
			return nil, fmt.Errorf("read %s/%.253s: %w", name, key, err)
		}
		all = append(all, Entry{name + "/" + key, content})
	}
	return all, nil
}
