package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	promconfig "github.com/prometheus/prometheus/config"
)

// TestEveryOTLPKeyHasASetting fails when an upgrade of Prometheus brings a new key or default.
func TestEveryOTLPKeyHasASetting(t *testing.T) {
	for field := range reflect.TypeFor[promconfig.OTLPConfig]().Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); !slices.Contains(otlpKeyNames(), otlpPrefix+key) {
			t.Errorf("%s has no setting", key)
		}
	}
	for _, key := range otlpKeys(promconfig.DefaultOTLPConfig) {
		if got, known := Defaults().Values()[otlpPrefix+key.setting]; !known || got != key.text {
			t.Errorf("%s is %q by default, and %q in Prometheus", key.name, got, key.text)
		}
	}
}

func TestOTLPKeys(t *testing.T) {
	for _, c := range []struct{ section, env, want string }{
		{section: "promote_all_resource_attributes: true", want: "Promote:* Ignore: "},
		{section: "promote_all_resource_attributes: true, ignore_resource_attributes: [a, ' b']", want: "Promote:* Ignore:a,b "},
		{section: "promote_all_resource_attributes: false, promote_resource_attributes: [a]", want: "Promote:a "},
		{section: "keep_identifying_resource_attributes: yes", want: "KeepIdentifying:true"},
		{section: "translation_strategy: NoTranslation", want: "Strategy:NoTranslation"},
		{section: "translation_strategy: ''", want: "Strategy:UnderscoreEscapingWithSuffixes"},
		{section: "convert_histograms_to_nhcb: true", want: "ScopeLabels:false CustomBuckets:true"},
		{section: "promote_scope_metadata: true", want: "ScopeLabels:true CustomBuckets:false"},
		{section: "label_name_underscore_sanitization: false", want: "SanitizeUnderscore:false PreserveUnderscores:true"},
		{section: "label_name_preserve_multiple_underscores: false", want: "SanitizeUnderscore:true PreserveUnderscores:false"},
		{section: "promote_scope_metadata: true", env: "VARVE_OTLP_PROMOTE_SCOPE=false", want: "otlp.promote-scope is set, and wins"},
		{section: "promote_resource_attributes: [a], promote-resource-attributes: b", want: "Promote:b "},
		{section: "promote_all_resource_attributes: true, promote_resource_attributes: [a]", want: "cannot be configured simultaneously"},
		{section: "ignore_resource_attributes: [a]", want: "cannot be configured unless"},
		{section: "promote_resource_attributes: ['a,b']", want: "cannot list the attribute"},
		{section: "translation_strategy: Other", want: "prometheus.yml:1: otlp.translation-strategy"},
		{section: "promote_everything: true", want: "unknown setting"},
	} {
		file, env := "otlp: {"+c.section+"}", strings.Fields(c.env)
		for command, read := range map[string]func() (Config, error){
			"prometheus": func() (Config, error) { return loadPrometheus("", file, env...) },
			"serve": func() (Config, error) {
				text := func(string) ([]byte, error) { return []byte(file), nil }
				return Load(Sources{Args: []string{"--config.file=prometheus.yml"}, Env: env, ReadFile: text})
			},
		} {
			got, err := read()
			if text := fmt.Sprintf("%+v %v %v", got.OTLP, got.Omitted(), err); !strings.Contains(text, c.want) {
				t.Errorf("%s, %s: %s, want %s", command, file, text, c.want)
			}
		}
	}
}
