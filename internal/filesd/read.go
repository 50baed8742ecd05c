package filesd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	yamlv2 "go.yaml.in/yaml/v2"

	"github.com/varve-db/varve/internal/intake"
)

const pathLabel = model.MetaLabelPrefix + "filepath"

const expected = `write a list such as [{"targets": ["host:port"], "labels": {"name": "value"}}], with label values in quotes`

// goType ends an error of the YAML package.
var goType = regexp.MustCompile(` (into|in type) .*`)

// Read returns the target groups of a file. Its errors name the file. If only a part of the file is ignored, such as
// a second YAML document, it returns the other groups with an error for which Partial holds.
func Read(path string) ([]*targetgroup.Group, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	groups, err := parse(path, content)
	if err != nil { // only now, because intake bounds the size and Prometheus does not
		if content, err = intake.Whole(content); err == nil {
			groups, err = parse(path, content)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if ignored := ignoredPart(path, content); ignored != nil {
		err = fmt.Errorf("%s: %w", path, ignored)
	}
	for i, g := range groups {
		g.Source = source(path, i)
		if g.Labels == nil {
			g.Labels = model.LabelSet{}
		}
		g.Labels[pathLabel] = model.LabelValue(path)
	}
	return groups, err
}

// typedBytesMax is the size up to which a JSON file may have been edited by hand. Programs repeat no keys, and their
// large files would be slow to search.
const typedBytesMax = 1 << 20

// ignoredPart names what parse has passed over. It has refused a repeated key in YAML, but takes the last one in JSON.
func ignoredPart(path string, content []byte) error {
	switch {
	case !isJSON(path):
		return intake.SecondDocument(content)
	case len(content) <= typedBytesMax:
		return intake.IgnoredYAML(content) // JSON is YAML too.
	}
	return nil
}

// Partial reports whether an error of Read leaves the groups of the file in use.
func Partial(err error) bool { return errors.As(err, new(*intake.IgnoredError)) }

func isJSON(path string) bool { return strings.EqualFold(filepath.Ext(path), ".json") }

func parse(path string, content []byte) (groups []*targetgroup.Group, err error) {
	if isJSON(path) {
		err = json.Unmarshal(content, &groups)
	} else {
		err = yamlv2.UnmarshalStrict(content, &groups)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := content[:min(int(syntax.Offset), len(content))]
		return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(before, []byte("\n")), err)
	}
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return nil, fmt.Errorf("a JSON %s is in the wrong place: %s", kind.Value, expected)
	}
	if kind, ok := errors.AsType[*yamlv2.TypeError](err); ok {
		return nil, fmt.Errorf("%s: %s", goType.ReplaceAllString(kind.Errors[0], ""), expected)
	}
	if err != nil && strings.HasPrefix(err.Error(), "json: unknown field") {
		return nil, fmt.Errorf("%w: %s", err, expected)
	}
	if err != nil && strings.HasPrefix(err.Error(), "yaml: ") {
		return nil, intake.ExplainYAML(content, err)
	}
	if err == nil && slices.Contains(groups, nil) {
		err = errors.New("the list has an empty entry")
	}
	return groups, err
}

func source(path string, group int) string { return fmt.Sprintf("%s:%d", path, group) }
