package alertmanager

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/alertmanager/config"
)

func TestPathsAreResolvedAsByAlertmanager(t *testing.T) {
	const text = `
global: {http_config: {authorization: {credentials_file: shared}}}
templates: ['*.tmpl']
route: {receiver: a}
receivers:
- name: a
  webhook_configs:
  - url: http://127.0.0.1/
  - {url: 'http://127.0.0.1/', http_config: {basic_auth: {username: u, password_file: own}}}
  email_configs: [{to: a@localhost, from: b@localhost, smarthost: '127.0.0.1:25'}]
`
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "a.yml"), []byte(text), 0o600))
	got, err := Parse([]byte(text), dir)
	must(t, err)
	want, err := config.LoadFile(filepath.Join(dir, "a.yml"))
	must(t, err)
	_, err = (&Config{file: want, templates: got.templates}).build(Options{}.withDefaults()) // it adds default headers
	must(t, err)
	if got.file.String() != want.String() {
		t.Errorf("got\n%s\nwant\n%s", got.file, want)
	}
	must(t, os.WriteFile(filepath.Join(dir, "broken.tmpl"), []byte("{{ define"), 0o600))
	_, err = Parse([]byte(text), dir)
	contains(t, fmt.Sprint(err), "broken.tmpl:1")
}

func TestStatusNamesTheLinkedVersion(t *testing.T) {
	modules, err := os.ReadFile("../go.mod")
	must(t, err)
	contains(t, string(modules), "github.com/prometheus/alertmanager v"+libraryVersion)
}
