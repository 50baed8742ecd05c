package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	promconfig "github.com/prometheus/prometheus/config"
	"go.yaml.in/yaml/v3"
)

// otlpKey is a key of Prometheus's section otlp. An empty text leaves its setting alone.
type otlpKey struct{ name, setting, text string }

// otlpKeys returns all keys, with the texts that o gives their settings.
func otlpKeys(o promconfig.OTLPConfig) []otlpKey {
	all, flag := "", strconv.FormatBool
	if o.PromoteAllResourceAttributes {
		all = "*"
	}
	return []otlpKey{
		{"promote_all_resource_attributes", "promote-resource-attributes", all},
		{"promote_resource_attributes", "promote-resource-attributes", strings.Join(o.PromoteResourceAttributes, ",")},
		{"ignore_resource_attributes", "ignore-resource-attributes", strings.Join(o.IgnoreResourceAttributes, ",")},
		{"translation_strategy", "translation-strategy", string(o.TranslationStrategy)},
		{"keep_identifying_resource_attributes", "keep-identifying-resource-attributes", flag(o.KeepIdentifyingResourceAttributes)},
		{"convert_histograms_to_nhcb", "convert-histograms-to-nhcb", flag(o.ConvertHistogramsToNHCB)},
		{"promote_scope_metadata", "promote-scope", flag(o.PromoteScopeMetadata)},
		{"label_name_underscore_sanitization", "label-name-underscore-sanitization", flag(o.LabelNameUnderscoreSanitization)},
		{"label_name_preserve_multiple_underscores", "label-name-preserve-multiple-underscores",
			flag(o.LabelNamePreserveMultipleUnderscores)},
	}
}

const otlpPrefix = "otlp."

// otlpKeyNames returns the dotted names of the keys.
func otlpKeyNames() (names []string) {
	for _, key := range otlpKeys(promconfig.OTLPConfig{}) {
		names = append(names, otlpPrefix+key.name)
	}
	return names
}

// adoptOTLP adds Prometheus's keys of the section otlp to the file's settings. A setting of Varve's
// own wins, in the file or in one of the others, and then the key is listed as left out.
func (c *Config) adoptOTLP(document []byte, file map[string]located, others ...map[string]string) error {
	wanted, err := readOTLP(c.File, document)
	if err != nil {
		return err
	}
	var lost []Omission
	for name, v := range wanted {
		_, own := file[name]
		for _, other := range others {
			_, given := other[name]
			own = own || given
		}
		if own {
			v.at.Reason = ownSettingWins(name)
			lost = append(lost, v.at)
		} else {
			file[name] = located{v.text, fmt.Sprintf("%s:%d", c.File, v.at.Line)}
		}
	}
	slices.SortFunc(lost, func(a, b Omission) int { return strings.Compare(a.Name, b.Name) })
	c.Scrape.omitted = c.Scrape.omitted.with(c.File, lost)
	return nil
}

func ownSettingWins(name string) string { return "Varve's own setting " + name + " is set, and wins" }

// readOTLP returns the settings that Prometheus's keys stand for. Prometheus's own parser checks the keys.
func readOTLP(path string, document []byte) (map[string]placed, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(document, &root); err != nil || len(root.Content) == 0 {
		return nil, atLines(path, err)
	}
	section := &yaml.Node{Kind: yaml.MappingNode}
	lines := map[string]int{}
	for _, name := range otlpKeyNames() {
		if value := findKey(root.Content[0], name); value != nil && !emptyNode(value) {
			key := &yaml.Node{Kind: yaml.ScalarNode, Value: strings.TrimPrefix(name, otlpPrefix)}
			section.Content = append(section.Content, key, value)
			lines[key.Value] = value.Line
		}
	}
	var o promconfig.OTLPConfig
	if err := section.Decode(&o); err != nil {
		return nil, atLines(path, err)
	}
	for _, name := range slices.Concat(o.PromoteResourceAttributes, o.IgnoreResourceAttributes) {
		if name == "*" || strings.Contains(name, ",") {
			return nil, fmt.Errorf("%s: otlp: Varve cannot list the attribute %q: its name is * or has a comma", path, name)
		}
	}
	wanted := map[string]placed{}
	for _, key := range otlpKeys(o) {
		if line, given := lines[key.name]; given && key.text != "" {
			wanted[otlpPrefix+key.setting] = placed{key.text, Omission{Name: otlpPrefix + key.name, Line: line}}
		}
	}
	return wanted, nil
}
