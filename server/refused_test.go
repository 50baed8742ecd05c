package server

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestRefusedSamplesNameTheirSender(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) })
	as := func(token string) []string {
		return []string{"Authorization", "Bearer " + tokenOf(token), "User-Agent", "agent/" + token}
	}
	send := func(token, lines string) answer {
		return n.do("POST", "/api/v1/import/prometheus", lines, as(token)...)
	}
	list := func(token string) answer {
		if token == "alice" { // She has all scopes.
			password := base64.StdEncoding.EncodeToString([]byte("alice:wonder"))
			return n.do("GET", "/api/v1/status/refused", "", "Authorization", "Basic "+password)
		}
		return n.do("GET", "/api/v1/status/refused", "", as(token)...)
	}

	send("write", "fine 1\n").want(t, "accepted", 204, "")
	list("read").want(t, "no refusals", 200, `"senders":[]`)
	for range 2 {
		send("team", "ancient 1 1000\nancient 2 2000\nfine 1\n").want(t, "too old", 400, "too_old")
	}
	send("write", "not a line\n").want(t, "unreadable", 400, "")
	send("read", "fine 1\n").want(t, "no scope", 403, "")
	send("wrong", "fine 1\n").want(t, "no token", 401, "")

	for token, wanted := range map[string]struct{ has, lacks []string }{
		"team": {[]string{
			`"user":"team","address":"127.0.0.1","agent":"agent/team","path":"/api/v1/import/prometheus","reason":"too_old","series":`,
			`ancient`,
			`"samples":4,"requests":2`,
		}, []string{"agent/write", "not_admitted"}},
		"read":  {[]string{`"reason":"unreadable_line"`, `"user":"write"`}, []string{"team", "not_admitted"}},
		"alice": {[]string{"agent/wrong", "which read does not have"}, []string{"team", tokenOf("wrong")}},
	} {
		got := list(token)
		for _, text := range wanted.has {
			got.want(t, token, 200, text)
		}
		for _, text := range wanted.lacks {
			if strings.Contains(got.body, text) {
				t.Errorf("%s sees %s: %s", token, text, got.body)
			}
		}
	}
}

func TestDroppedTargetsNameTheirRule(t *testing.T) {
	path := filepath.Join(t.TempDir(), "varve.yml")
	writeFile(t, path, fmt.Sprintf(`scrape_configs:
- job_name: pods
  basic_auth: {username: u, password: hidden}
  static_configs: [{targets: ['127.0.0.1:3', '127.0.0.1:2'], labels: {stage: prod}}, {targets: ['127.0.0.1:1'], labels: {stage: dev}}]
  relabel_configs: %s
- {job_name: cut, keep_dropped_targets: 1, static_configs: [{targets: ['127.0.0.1:1', '127.0.0.1:2']}], relabel_configs: [{action: drop}]}
- {job_name: none}
`, `[{source_labels: [stage], target_label: env}, {source_labels: [env], regex: dev, action: drop},
    {source_labels: [env], regex: production, action: keep}]`))
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		loaded, err := config.Load(config.Sources{Args: []string{"--config.file=" + path}, ReadFile: os.ReadFile})
		if err != nil {
			t.Fatal(err)
		}
		c.Scrape = loaded.Scrape
	})
	const dropped, steps = "/api/v1/targets/dropped", "/api/v1/targets/relabel_steps"
	await(t, func() bool {
		return strings.Contains(n.get(dropped).body, `[{"scrapePool":"pods","dropped":3,"kept":3},{"scrapePool":"cut","dropped":2,"kept":1},`+
			`{"scrapePool":"none","dropped":0,"kept":0}]`)
	})
	for query, wanted := range map[string]string{
		dropped + "?scrapePool=pods":                  `"byRule":[0,1,2]`,
		dropped + "?scrapePool=pods&limit=1":          `"stage":"dev"},"rule":2,"value":"dev"}]`,
		dropped + "?scrapePool=pods&rule=3&limit=1":   `"targets":[{"discoveredLabels":{"__address__":"127.0.0.1:2"`,
		dropped + "?scrapePool=pods&search=ge=pro+:3": `"byRule":[0,0,1]`,
		dropped + "?scrapePool=none":                  `{"byRule":[],"dropped":0,"kept":0,"rules":[],"targets":[]}`,
		// This is the response of Prometheus.
		steps + `?scrapePool=pods&labels={"stage":"dev"}`: `{"steps":[{"rule":{"source_labels":["stage"],"separator":";","regex":"(.*)",` +
			`"target_label":"env","replacement":"$1","action":"replace"},"output":{"env":"dev","stage":"dev"},"keep":true},` +
			`{"rule":{"source_labels":["env"],"separator":";","regex":"dev","replacement":"$1","action":"drop"},"output":{},"keep":false},` +
			`{"rule":{"source_labels":["env"],"separator":";","regex":"production","replacement":"$1","action":"keep"},"output":{},"keep":false}]}`,
	} {
		got := n.get(query)
		if got.want(t, query, 200, wanted); strings.Contains(got.body, "hidden") {
			t.Errorf("%s shows a password", query)
		}
		n.as("blue", "GET", query, "").want(t, "another tenant", 400, "not found")
	}
	n.as("blue", "GET", dropped, "").want(t, "another tenant's jobs", 200, `"jobs":[]`)
	n.get(dropped+"?scrapePool=pods&limit=1001").want(t, "too many", 400, "at most 1000")
	n.get(steps+"?scrapePool=pods&labels=x").want(t, "no JSON", 400, "error parsing labels")
}
