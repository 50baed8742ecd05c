package fromgrafana

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/varve-db/varve/internal/dashboardfile"
	"github.com/varve-db/varve/internal/intake"
)

// Limits of a file.
const (
	BytesMax = 8 << 20

	depthMax  = 64
	valuesMax = 250_000
	// manifestMarksMax bounds the characters that can begin a value of YAML, whose parser has no limit of its own.
	manifestMarksMax = 100_000
)

// read returns the dashboard that a file holds.
func read(file []byte) (object, error) {
	text, err := intake.WholeWithin(file, BytesMax)
	if err == nil && dashboardfile.IsManifest(text) {
		text, err = onlyDashboard(text)
	}
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) {
		return nil, errors.New("the file is neither UTF-8 nor UTF-16: save it as UTF-8")
	}
	if err := checkShape(text); err != nil {
		return nil, err
	}
	var root any
	if err := json.Unmarshal(text, &root); err != nil {
		return nil, explainSyntax(text, err)
	}
	if _, isList := root.([]any); isList {
		return nil, errors.New("the file is a JSON list, such as a result of Grafana's search: import each dashboard from its own file")
	}
	return unwrap(asObject(root))
}

// onlyDashboard takes the dashboard out of a manifest. The command splits larger ones, and reports on each dashboard.
func onlyDashboard(manifest []byte) ([]byte, error) {
	const advice = "import it with the command varve import grafana FILE"
	marks := 0
	for _, mark := range []byte(",:-?[{") {
		marks += bytes.Count(manifest, []byte{mark})
	}
	if marks > manifestMarksMax {
		return nil, errors.New("the manifest is too large for one request: " + advice)
	}
	all, err := dashboardfile.Split(manifest)
	if err != nil {
		return nil, err
	}
	if len(all) > 1 {
		return nil, fmt.Errorf("the file has %d dashboards: %s", len(all), advice)
	}
	return intake.WholeWithin(all[0].Content, BytesMax)
}

// checkShape checks the nesting and the number of values before anything is decoded.
func checkShape(text []byte) error {
	var depth, values int
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
			values++
		case c == '}' || c == ']':
			depth--
		case c == ',':
			values++
		}
		if depth > depthMax {
			return fmt.Errorf("the file is nested more than %d levels deep", depthMax)
		}
		if values > valuesMax {
			return fmt.Errorf("the file has more than %d JSON values", valuesMax)
		}
	}
	return nil
}

func explainSyntax(text []byte, err error) error {
	trimmed := bytes.TrimSpace(text)
	switch {
	case len(trimmed) == 0:
		return errors.New("the file is empty")
	case trimmed[0] == '<':
		return errors.New("the file is HTML or XML: download the raw JSON of the dashboard")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line := 1 + bytes.Count(text[:min(int(syntax.Offset), len(text))], []byte("\n"))
		return fmt.Errorf("the file is not JSON: line %d: %w", line, err)
	}
	return fmt.Errorf("the file is not JSON: %.200s", err.Error())
}

// unwrap takes a dashboard out of the wrappers of Grafana's APIs, and refuses other schemas.
func unwrap(root object) (object, error) {
	if root.child("resource", "spec") != nil { // a backup of the tool gdg
		root = root.child("resource")
	}
	if inner := root.child("dashboard"); inner != nil {
		root = inner
	}
	for name := range root { // The output of a mixin has its dashboards by their file names.
		if inner := root.child(name); strings.HasSuffix(name, ".json") && hasPanels(inner) {
			if len(root) > 1 {
				return nil, errors.New("the file has several dashboards of a mixin: write each into its own file, as jsonnet -m does")
			}
			return inner, nil
		}
	}
	spec := root.child("spec")
	if isSchema2(spec) {
		return fromSchema2(spec, root.text("metadata", "name"))
	}
	if isSchema2(root) && !hasPanels(root) {
		return fromSchema2(root, root.text("uid"))
	}
	if strings.HasPrefix(root.text("apiVersion"), "dashboard.grafana.app/") && hasPanels(spec) {
		if spec["uid"] == nil {
			spec["uid"] = root.text("metadata", "name")
		}
		return spec, nil
	}
	if schema := otherSchema(root); schema != "" {
		return nil, fmt.Errorf("the file is %s, and Varve reads only Grafana's dashboards", schema)
	}
	if !hasPanels(root) {
		return nil, errors.New(`the file is not a Grafana dashboard: it has no list "panels" or "rows"`)
	}
	return root, nil
}

func hasPanels(board object) bool {
	_, panels := board["panels"].([]any)
	_, rows := board["rows"].([]any)
	return panels || rows
}

func otherSchema(root object) string {
	version := root.text("apiVersion")
	hasElements := root.get("spec", "elements") != nil || root["elements"] != nil && root["layout"] != nil
	switch {
	case itemAt(root.children("panels"), 0)["queries"] != nil && root["title"] == nil:
		return "a dashboard of Varve, which PUT /api/v1/views/NAME stores"
	case hasPanels(root):
		return ""
	case hasElements, strings.HasPrefix(version, "dashboard.grafana.app/v2"):
		return "an incomplete dashboard of schema v2, without its elements or its layout"
	case root.text("kind") == "GrafanaDashboard":
		return "a GrafanaDashboard without the field json"
	case strings.HasPrefix(version, "perses.dev/"), root.get("spec", "layouts") != nil, root.child("spec", "panels") != nil:
		return "a Perses dashboard"
	case root.text("kind") != "":
		return fmt.Sprintf("a resource of the kind %.40q", root.text("kind"))
	case root["widgets"] != nil:
		return "a dashboard with widgets, as of Datadog, CloudWatch or SigNoz"
	case root["cells"] != nil:
		return "a Chronograf dashboard"
	case root.get("attributes", "panelsJSON") != nil:
		return "a Kibana dashboard"
	case root["targets"] != nil:
		return "a single panel"
	case root["groups"] != nil:
		return "a file of rules"
	}
	return ""
}
