package definition

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// vmalertTuning are the keys of vmalert's groups and rules that change no result.
var vmalertTuning = []string{"concurrency", "debug", "update_entries_limit"}

// vmalertKeys are the other keys of vmalert's groups, each with its counterpart.
var vmalertKeys = map[string]string{
	"type":             "keep rules for Graphite and logs in vmalert",
	"params":           "write its filters into the selectors",
	"headers":          "remove it, and send a tenant's groups to /config/v1/rules",
	"tenant":           "remove it, and send a tenant's groups to /config/v1/rules",
	"notifier_headers": "use http_headers in alerting.alertmanagers",
	"eval_delay":       "use query_offset",
	"eval_offset":      "remove it, as Varve chooses each group's time within the interval",
	"eval_alignment":   "remove it, as Varve chooses each group's time within the interval",
}

// unknownKey lacks the type after hideGoTypes, which is for a single group.
var unknownKey = regexp.MustCompile(`: field (\w+) not found(?: in type rulefmt\.Rule(?:Group)?)?$`)

// excuseVmalertFile is excuseVmalert for the groups of a file.
func excuseVmalertFile(document *yaml.Node, err error) {
	var file struct{ Groups []map[string]yaml.Node }
	if document.Decode(&file) == nil {
		excuseVmalert(err, file.Groups...)
	}
}

// excuseVmalert removes the complaints about those keys of vmalert that have no effect. It adds advice to the others.
// It reports whether no complaint is left.
func excuseVmalert(err error, groups ...map[string]yaml.Node) bool {
	fields, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return false
	}
	inUse := map[string]bool{}
	for _, group := range groups {
		for key, value := range group {
			empty := value.Value == "" || value.Tag == "!!null"
			isDefault := empty || key == "type" && value.Value == "prometheus"
			inUse[key] = inUse[key] || len(value.Content) > 0 || !isDefault
		}
	}
	var kept []string
	for _, text := range fields.Errors {
		switch m := unknownKey.FindStringSubmatch(text); {
		case m != nil && slices.Contains(vmalertTuning, m[1]):
		case m == nil || strings.HasSuffix(text, "rulefmt.Rule") || vmalertKeys[m[1]] == "":
			kept = append(kept, text)
		case inUse[m[1]]:
			kept = append(kept, text+"; it is a key of vmalert: "+vmalertKeys[m[1]])
		}
	}
	fields.Errors = kept
	return len(kept) == 0
}

var placeholder = regexp.MustCompile(`^[^#]*?%\{[A-Za-z_][\w.-]{0,80}\}`)

// PlaceholderWarning warns of the first %{NAME} in a file, which vmalert and vmagent fill from the environment. It is "" without one.
// It does not quote the name, which may be a part of a password.
func PlaceholderWarning(text []byte) string {
	for i, line := range strings.Split(string(text), "\n") {
		if !strings.Contains(line, "%{") {
			continue
		}
		if placeholder.MatchString(line) {
			return fmt.Sprintf("line %d has text of the form %%{NAME}, which Varve reads as plain text: replace each such variable with its value", i+1)
		}
	}
	return ""
}
