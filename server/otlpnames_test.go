package server

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTheStatusWarnsOfOTLPNamesThatTheHostAlertsCannotRead(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, t.TempDir(), withRuleFiles(t, folder))
	for file, warns := range map[string]bool{
		"rules: {host-alerts: true}":                                                                  false,
		"otlp: {translation_strategy: NoTranslation}":                                                 false,
		"rules: {host-alerts: true}\notlp: {translation_strategy: NoTranslation}":                     true,
		"rules: {host-alerts: true}\notlp: {translation_strategy: NoUTF8EscapingWithSuffixes}":        true,
		"rules: {host-alerts: true}\notlp: {translation_strategy: UnderscoreEscapingWithoutSuffixes}": true,
	} {
		putRuleFile(t, filepath.Join(folder, "prometheus.yml"), file)
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
		eventually(t, file, func() string {
			a := n.get("/api/v1/status/health")
			if a.code == 200 && strings.Contains(a.body, `"kind":"otlp-names","severity":"warning"`) == warns {
				return ""
			}
			return a.body
		})
	}
}
