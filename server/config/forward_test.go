package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhoForwards(t *testing.T) {
	const good, bad = "remote_write: [{url: 'http://127.0.0.1:1', bearer_token: hidden}]\n", "remote_write: [{uri: x}]\n"
	for _, c := range []struct {
		file, flag string
		earlier    bool
		sent       int
		said       string // in the error or the omissions
	}{
		{file: good, sent: 1},
		{file: good, earlier: true, said: "varve.yml:1: remote_write: these receivers get no samples, because a release"},
		{file: good + "forward:\n", earlier: true, sent: 1},
		{file: good + "forward: {tenants: '*'}\n", earlier: true, sent: 1},
		{file: good + "forward.max-queue-bytes: 1GiB\n", earlier: true, sent: 1},
		{file: bad, said: "get no samples, because the section cannot be read"},
		{file: bad + "forward: {}\n", said: `error varve.yml:1: unknown field "uri"`},
		{file: "remote_write: [{url: 'http://127.0.0.1:1', round_robin_dns: true}]", sent: 1, said: "no round_robin_dns"},
		{file: good + "forward: {tenants: [a|b]}\n", said: "error varve.yml:2: forward.tenants"},
		{file: good + "forward: {tenants: []}\n", said: "must be a list of tenants"},
		{file: "forward: {}\n", flag: "--agent", said: "the agent has no remote_write"},
		{file: good, flag: "--agent", sent: 1},
		{file: good + "rule_files: [r.yml]\n", flag: "--agent", said: "an agent evaluates no rules"},
		{file: good + "rules: {host-alerts: true}\n", flag: "--agent", said: "an agent evaluates no rules"},
	} {
		got, err := load(c.file, nil, strings.Fields("--config.file=varve.yml "+c.flag)...)
		got.Scrape.Forward.Earlier = c.earlier
		said := fmt.Sprint(got.ForwardWarnings())
		sent := len(got.Forwarding(0).Destinations)
		if err != nil {
			said = "error " + err.Error()
			sent = 0
		}
		if sent != c.sent || !strings.Contains(said, c.said) || c.said == "" && said != "[]" || strings.Contains(got.YAML(), "hidden") {
			t.Errorf("%s: %d destinations, and %s", c.file, sent, said)
		}
	}
	running, _ := load(good, nil, "--config.file=varve.yml")
	mistaken, _ := load(bad, nil, "--config.file=varve.yml")
	if _, _, err := running.Follow(mistaken); err == nil {
		t.Error("a reload with a mistake stops the destination")
	}
	if shown := running.SeenBy(1).YAML(); strings.Contains(shown, "remote_write") {
		t.Errorf("a tenant sees the destinations:\n%s", shown)
	}
}

func TestMinShardsWarnsAndPassesAStrictStart(t *testing.T) {
	c, err := load("remote_write: [{url: 'http://127.0.0.1:1', queue_config: {min_shards: 4}}]", nil, "--config.file=varve.yml", "--config.strict")
	if said := fmt.Sprint(c.Scrape.Forward.Warnings()); err != nil || !strings.Contains(said, "min_shards") || len(c.ForwardWarnings()) > 0 {
		t.Error(err, said, c.ForwardWarnings())
	}
}
