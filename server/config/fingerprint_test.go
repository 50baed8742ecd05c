package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFingerprintCoversSecrets(t *testing.T) {
	const job = "scrape_configs: [{job_name: a, basic_auth: {username: u, password: SECRET}}]"
	for _, files := range []map[string]string{
		{"varve.yml": job},
		{"varve.yml": "scrape_config_files: [jobs.yml]", "jobs.yml": job},
		{"varve.yml": "remote_write: [{url: 'http://127.0.0.1:1', headers: {X-Key: SECRET}}]"},
	} {
		folder := t.TempDir()
		with := func(secret string) string {
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(folder, name), []byte(strings.ReplaceAll(text, "SECRET", secret)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			c, err := Load(Sources{Args: []string{"--config.file=" + filepath.Join(folder, "varve.yml")}, ReadFile: os.ReadFile})
			if err != nil {
				t.Fatal(err)
			}
			return c.Fingerprint()
		}
		if first, again, rotated := with("old"), with("old"), with("new"); first != again || first == rotated {
			t.Errorf("%v: %s, again %s, and with another secret %s", files, first, again, rotated)
		}
	}
}
