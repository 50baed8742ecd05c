package main

import (
	"errors"
	"fmt"
	"os"

	"go.yaml.in/yaml/v3"
)

// fileKind is a kind of YAML file, and the command that checks it if a path is appended.
type fileKind struct{ name, command string }

var (
	kindSettings     = fileKind{"a server's configuration", "varve check-config "}
	kindAlertmanager = fileKind{"an Alertmanager's configuration", "varve check-config --alertmanager.config.file="}
	kindWeb          = fileKind{"a web configuration", "varve check-config --web.config.file="}
	kindRules        = fileKind{"a rule file", "varve rules check "}
	kindRuleTests    = fileKind{"a unit test of rules", "varve rules test "}
)

// kindByKey has top-level keys that only one kind of file has.
var kindByKey = map[string]fileKind{
	"scrape_configs": kindSettings, "scrape_config_files": kindSettings, "remote_write": kindSettings, "alerting": kindSettings,
	"storage": kindSettings, "retention": kindSettings, "http": kindSettings, "cluster": kindSettings,
	"route": kindAlertmanager, "receivers": kindAlertmanager,
	"tls_server_config": kindWeb, "http_server_config": kindWeb, "basic_auth_users": kindWeb, "tokens": kindWeb,
	"groups": kindRules,
	"tests":  kindRuleTests,
}

// checkKind names the right command for a file that is clearly of another kind than wanted.
func checkKind(path string, wanted fileKind) error {
	if kind := kindOfFile(path); kind != wanted && kind != (fileKind{}) {
		return fmt.Errorf("%s is %s, not %s: run %s%[1]s", path, kind.name, wanted.name, kind.command)
	}
	return nil
}

// kindOfFile returns the zero kind if the file is unreadable, or has the keys of no kind or of several.
func kindOfFile(path string) (found fileKind) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // A pipe can be read only once.
		return fileKind{}
	}
	var top map[string]yaml.Node
	if text, err := os.ReadFile(path); err != nil || yaml.Unmarshal(text, &top) != nil {
		return fileKind{}
	}
	for key := range top {
		if kind, known := kindByKey[key]; known && found == (fileKind{}) {
			found = kind
		} else if known && kind != found {
			return fileKind{}
		}
	}
	if _, has := top["rule_files"]; has && found != kindRuleTests {
		return kindSettings
	}
	return found
}

// checkKinds is checkKind for several files.
func checkKinds(paths []string, wanted fileKind) (err error) {
	for _, path := range paths {
		err = errors.Join(err, checkKind(path, wanted))
	}
	return err
}
