package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestCheckConfigFindsWhatWouldScrapeNothing(t *testing.T) {
	untouched := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the check asked for %s", r.URL) }))
	defer untouched.Close()
	t.Chdir(t.TempDir())
	save := func(name, text string) {
		text = strings.NewReplacer("URL", untouched.URL, "HOST", untouched.Listener.Addr().String()).Replace(text)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{
		"secret": "s", "comma.json": `[{"targats":["a:1"]},]`, "typo.json": `[{"targats":["a:1"]}]`, "url.yml": `[{targets: ["URL"]}]`,
		"mark.json": "\ufeff[{\"targets\":[\"HOST\"]}]", "none.json": "[]",
		"object.json": `{"targets":["a:1"]}`, "number.json": `[{"labels":{"n":1}}]`, "object.yml": "targets: [a]",
		"jobs.yml": "scrape_configs:\n\n- {job_name: k, tls_config: {ca_file: nope.pem}}",
	} {
		save(name, text)
	}
	const static = `static_configs: [{targets: ["HOST"]}]`
	job := func(fields string) string { return "scrape_configs:\n- {job_name: j, " + fields + "}" }
	for _, c := range []struct {
		file, says string
		strict     int
	}{
		{job(static + ", tls_config: {ca_file: nope.pem}"), `p.yml:2: job "j": tls_config: unable to read CA cert`, exitFailed},
		{job(static + ", tls_config: {ca_file: secret}"), "tls_config", exitFailed},
		{job(static + ", tls_config: {cert_file: nope.crt, key_file: nope.key}"), "nope.crt", exitFailed},
		{job(static + ", authorization: {credentials_file: nope}"), "credentials_file", exitFailed},
		{job(static + ", bearer_token_file: nope"), "bearer_token_file", exitFailed},
		{job(static + ", basic_auth: {username: u, password_file: nope}"), "password_file", exitFailed},
		{job(static + `, oauth2: {client_id: c, client_secret_file: nope, token_url: "URL"}`), "client_secret_file", exitFailed},
		{job(static + ", http_headers: {X-Key: {files: [nope]}}"), "X-Key", exitFailed},
		{job(static + ", scrape_failure_log_file: nope/log"), "scrape_failure_log_file", exitFailed},
		{job(static + ", scheme: htps"), "use http or https", exitFailed},
		{job(`http_sd_configs: [{url: "URL", tls_config: {ca_file: nope.pem}}]`), "http_sd_configs: tls_config", exitFailed},
		{job("file_sd_configs: [{files: [comma.json]}]"), "comma.json: line 1", exitFailed},
		{job("file_sd_configs: [{files: [typo.json]}]"), `unknown field "targats"`, exitFailed},
		{job("file_sd_configs: [{files: [object.json]}]"), "a JSON object is in the wrong place: write a list such as", exitFailed},
		{job("file_sd_configs: [{files: [number.json]}]"), "a JSON number is in the wrong place", exitFailed},
		{job("file_sd_configs: [{files: [object.yml]}]"), "!!map: write a list such as", exitFailed},
		{job(`static_configs: [{targets: ["127.0.0.1:99999"]}]`), "use 1 to 65535", exitFailed},
		{job(`static_configs: [{targets: ["127.0.0.1:91OO"]}]`), "write host:port", exitFailed},
		{job("file_sd_configs: [{files: [url.yml]}]"), "not a valid hostname: write host:port", exitFailed},
		{job(`static_configs: [{targets: ["URL"]}], relabel_configs: [{target_label: a, replacement: b}]`), "not a valid hostname", exitFailed},
		{"scrape_config_files: [jobs.yml]", `jobs.yml:3: job "k"`, exitFailed},
		{"alerting: {alertmanagers: [{file_sd_configs: [{files: [url.yml]}]}]}", "p.yml:1: alerting.alertmanagers[0]", exitFailed},
		{"alerting: {alertmanagers: [{" + static + ", authorization: {credentials_file: nope}}]}", "credentials_file", exitFailed},
		{job(static + ", authorization: {credentials_file: .}"), "is a folder", exitOK},
		{job("file_sd_configs: [{files: [later.json]}]"), "no file matches later.json", exitOK},
		{job("file_sd_configs: [{files: [none.json]}]"), "no targets", exitOK},
		{job(static + ", relabel_configs: [{action: drop, regex: .*}]"), "keep none", exitOK},
		{job("file_sd_configs: [{files: [mark.json]}]"), "", exitOK},
		{job(`http_sd_configs: [{url: "URL"}], oauth2: {client_id: c, client_secret_file: secret, token_url: "URL"}`), "", exitOK},
		{job(`static_configs: [{targets: ["URL"]}], relabel_configs: [{target_label: __address__, replacement: "HOST"}]`), "", exitOK},
	} {
		save("p.yml", c.file)
		code, out, _ := call(t, nil, "check-config", "p.yml")
		if code != exitOK || !strings.Contains(out, c.says) || strings.Contains(out, "warning") != (c.says != "") {
			t.Errorf("%s: exit %d, %q; want %q", c.file, code, out, c.says)
		}
		code, out, errs := call(t, nil, "check-config", "p.yml", "--config.strict")
		if code != c.strict || !strings.Contains(out+errs, c.says) || strings.Contains(out, "p.yml: ok") != (code == exitOK) {
			t.Errorf("%s, strict: exit %d, %q, %q; want %d, %q", c.file, code, out, errs, c.strict, c.says)
		}
	}
}
