package config

import (
	"slices"
	"strings"
	"testing"
)

func TestSuggestionsOfSettings(t *testing.T) {
	for name, want := range map[string]string{
		"retention": "retention.time", "listen": "http.listen", "config": "config.file", "storgae.path": "storage.path",
		"port": "", "x": "", "nonsense": "",
	} {
		if got := strings.TrimSuffix(strings.TrimPrefix(Suggest(name, settingNames()), " (did you mean "), "?)"); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestAServerPassesOverTheVariablesOfClients(t *testing.T) {
	for _, name := range ClientNames() {
		if slices.ContainsFunc(settingNames(), func(setting string) bool { return EnvName(setting) == EnvName(name) }) {
			t.Errorf("%s is a setting too", EnvName(name))
		}
		if _, err := Load(Sources{Env: []string{EnvName(name) + "=x"}}); err != nil {
			t.Error(err)
		}
	}
	if _, err := Load(Sources{Env: []string{"VARVE_ULR=x"}}); err == nil || !strings.Contains(err.Error(), "did you mean VARVE_URL?") {
		t.Errorf("got %v", err)
	}
}

func TestVariablesThatPickTheImageAreIgnored(t *testing.T) {
	if _, err := Load(Sources{Env: []string{"VARVE_VERSION=1", "VARVE_TAG=1", "VARVE_IMAGE=varve"}}); err != nil {
		t.Error(err)
	}
}
