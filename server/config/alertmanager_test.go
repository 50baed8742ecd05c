package config

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestAlertmanagerFile(t *testing.T) {
	const good = "route:\n  receiver: a\nreceivers:\n- name: a\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(good, "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		good:                                 "true [] <nil>",
		wide:                                 "true [] <nil>",
		"\ufeff" + good:                      "true [] <nil>",
		good + "tracing: {endpoint: x}\n":    "true [varve.yml:5: tracing: Varve sends no traces] <nil>",
		good + "  webhook_config: []\n":      `varve.yml:5: unknown field "webhook_config"`,
		good + "  webhook_configs: [null]\n": "varve.yml: ",
		"route: {receiver: b}":               `varve.yml: undefined receiver "b"`,
		"route: {receiver: a, routes: [null]}\nreceivers: [{name: a}]": "varve.yml: ",
		"": "varve.yml: no route provided",
	} {
		c, err := load(text, nil, "--alertmanager.config.file=varve.yml")
		if got := fmt.Sprint(c.Alertmanager.Loaded != nil, c.Omitted(), err); !strings.Contains(got, want) {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
	}
}
