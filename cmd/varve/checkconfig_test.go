package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

var configFiles = map[string]string{
	"good.yml":     "rule_files: [rules.yml]\nscrape_configs:\n- job_name: node\n",
	"notepad.yml":  "\ufeffscrape_configs:\r\n- job_name: node\r\n",
	"short.yml":    "rule_files: [week.yml]\nretention: {policies: [{match: a, keep: 2d}]}\n",
	"week.yml":     "groups:\n- name: a\n  rules:\n  - {record: b, expr: 'increase(a[7d])'}\n",
	"empty.yml":    "",
	"omits.yml":    "remote_read:\n- url: http://127.0.0.1:1\nscrape_configs:\n- job_name: odd\n  odd_sd_configs: [{}]\n",
	"typo.yml":     "retention:\n  tme: 1y\n",
	"badrules.yml": "rule_files: [broken.yml]\n",
	"norules.yml":  "rule_files: [missing.yml]\n",
	"rules.yml":    "groups:\n- name: a\n  rules:\n  - {alert: Down, expr: up == 0}\n",
	"broken.yml":   "groups:\n- name: a\n  rules:\n  - {alert: Down, expr: up ==}\n",
	"routes.yml":   "route: {receiver: pager}\nreceivers: [{name: pager}]\n",
	"private.yml":  "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url: 'https://a', http_config: {tls_config: {ca_file: gone.crt}}}]}]\n",
	"lost.yml":     "route: {receiver: nobody}\nreceivers: [{name: pager}]\n",
	"token.yml":    "scrape_configs:\n- {job_name: a, authorization: {credentials_file: gone}}\n",
	"web.yml":      "tls_server_config: {cert_file: gone.crt, key_file: gone.key}\n",
}

func TestCheckConfig(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range configFiles {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		env, args   string
		code        int
		out, errors string
	}{
		{"", "good.yml", exitOK, "rules.yml: ok (groups: 1, rules: 1)", ""},
		{"", "--config.file good.yml", exitOK, "good.yml: ok (scrape jobs: 1)\n", ""},
		{"VARVE_CONFIG_FILE=good.yml", "", exitOK, "good.yml: ok", ""},
		{"", "--config.strict good.yml", exitOK, "warning: alerting rules notify nobody", ""},
		{"", "notepad.yml", exitOK, "scrape jobs: 1", ""},
		{"", "short.yml", exitOK, `"b": the rule looks back 1w in a, but retention policy 1 keeps only 2d`, ""},
		{"", "empty.yml", exitOK, "scrape jobs: 0", ""},
		{"", "omits.yml", exitOK, "warning: omits.yml:1", ""},
		{"", "omits.yml", exitOK, "odd_sd_configs", ""},
		{"", "--config.strict omits.yml", exitFailed, "", "remote_read"},
		{"", "typo.yml good.yml", exitFailed, "good.yml: ok", "typo.yml:2"},
		{"", "badrules.yml", exitFailed, "broken.yml", "badrules.yml"},
		{"", "norules.yml", exitFailed, "missing.yml", "norules.yml"},
		{"", "absent.yml", exitFailed, "", "absent.yml"},
		{"", "--alertmanager.config.file=routes.yml", exitOK, "routes.yml: ok", ""},
		{"", "good.yml --alertmanager.config.file=lost.yml", exitFailed, "", "nobody"},
		{"", "good.yml --web.config.file=web.yml", exitFailed, "", "gone.crt"},
		{"VARVE_RETENTION_TIME=long", "good.yml", exitFailed, "", "VARVE_RETENTION_TIME"},
		{"", "token.yml --config.strict", exitFailed, "", "gone"},
		{missingFilesWarn, "token.yml --config.strict", exitOK, "gone", ""},
		{missingFilesWarn, "norules.yml", exitOK, "warning: not checked: ", ""},
		{missingFilesWarn, "norules.yml --config.strict", exitOK, "missing.yml", ""},
		{missingFilesWarn, "good.yml --web.config.file=web.yml", exitOK, "gone.crt", ""},
		{missingFilesWarn, "good.yml --web.config.file=gone.yml", exitOK, "gone.yml", ""},
		{missingFilesWarn, "good.yml --alertmanager.config.file=gone.yml", exitOK, "gone.yml", ""},
		{missingFilesWarn, "good.yml --alertmanager.config.file=private.yml", exitOK, "gone.crt", ""},
		{missingFilesWarn, "badrules.yml --alertmanager.config.file=gone.yml", exitFailed, "broken.yml", ""},
		{missingFilesWarn, "good.yml --alertmanager.config.file=lost.yml", exitFailed, "", "nobody"},
		{missingFilesWarn, "absent.yml", exitFailed, "", "absent.yml"},
		{"", "typo.yml --flags-of=0", exitFailed, "warning: --flags-of=0", "typo.yml:2"},
		{"", "", exitUsage, "", "name a file"},
		{"", "good.yml --config.file=typo.yml", exitUsage, "", "unexpected argument"},
		{"", "good.yml --config.strikt", exitUsage, "", "did you mean --config.strict?"},
	} {
		code, out, errs := call(t, strings.Fields(c.env), strings.Fields("check-config "+c.args)...)
		if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errs, c.errors) {
			t.Errorf("%s check-config %s: exit %d, output %q, errors %q; want %d, %q, %q", c.env, c.args, code, out, errs, c.code, c.out, c.errors)
		}
	}
	if entries, err := os.ReadDir("."); err != nil || len(entries) != len(configFiles) {
		t.Errorf("the checks left files behind: %v (%v)", entries, err)
	}
}

func TestCheckConfigWarnsOfAPortWithoutASecret(t *testing.T) {
	for listen, warns := range map[string]bool{":7482": true, "127.0.0.1:7482": false} {
		code, out, errs := call(t, nil, "check-config", "--region.name=eu", "--region.listen="+listen)
		if code != exitOK || strings.Contains(out, "region.secret-file") != warns {
			t.Errorf("%s: exit %d, %s%s", listen, code, out, errs)
		}
	}
}

func TestCheckConfigReadsTheFlagsOfAServer(t *testing.T) {
	for line, want := range map[string][]string{
		"/usr/bin/varve\x00serve\x00--region.name\x00eu\x00--web.external-url=\x00": {"--region.name", "eu", "--web.external-url="},
		"varve\x00prometheus\x00--web.listen-address=:9090\x00":                     nil,
		"": nil,
	} {
		p := program{readFile: func(string) ([]byte, error) { return []byte(line), nil }}
		if got, err := p.flagsOfServer("7"); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: got %q (%v), want %q", line, got, err, want)
		}
	}
}
