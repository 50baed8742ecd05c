package alertmanager

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/common/model"
)

// pageOf returns the request that one integration sends when so many hosts are down. URL stands for the receiver's address.
func pageOf(t *testing.T, integration string, hosts int) string {
	t.Helper()
	bodies := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"ok": true, "success": true, "result": {"message_id": 1, "chat": {"id": 1}}}`)
	}))
	defer server.Close()
	c := parsed(t, "route: {receiver: a}\nreceivers: [{name: a, "+strings.ReplaceAll(integration, " URL", " '"+server.URL+"'")+"}]")
	r, err := c.build(Options{}.withDefaults())
	must(t, err)
	var alerts []*alert.Alert
	for i := range hosts {
		alerts = append(alerts, alert.New(model.Alert{
			Labels:       model.LabelSet{"alertname": "HostDown", "job": "node", "instance": model.LabelValue(fmt.Sprintf("web%d.example", i))},
			Annotations:  model.LabelSet{"summary": "<!channel> It does not answer."},
			GeneratorURL: "http://varve/graph?expr=" + strings.Repeat("x", 900),
		}, time.Now(), false))
	}
	ctx := notify.WithGroupLabels(notify.WithGroupKey(t.Context(), "group"), model.LabelSet{"alertname": "HostDown"})
	ctx = notify.WithNflogStore(notify.WithReceiverName(ctx, "a"), nflog.NewStore(nil))
	must(t, r.receivers["a"][0].Notify(ctx, alerts...).Err())
	return <-bodies
}

func TestAPageNamesItsAlertAndSomeHosts(t *testing.T) {
	const telegram = "telegram_configs: [{api_url: URL, bot_token: t, chat_id: 1"
	const own = `, message: '{{ range .Alerts }}<b>{{ .Labels.instance }}</b> {{ .GeneratorURL }}{{ end }}'`
	for _, integration := range []string{
		telegram + "}]",
		telegram + own + "}]",
		telegram + own + ", parse_mode: MarkdownV2}]",
		telegram + ", parse_mode: ''}]",
		"discord_configs: [{webhook_url: URL}]",
		"slack_configs: [{api_url: URL}]",
		"rocketchat_configs: [{api_url: URL, token: t, token_id: i}]",
		"msteams_configs: [{webhook_url: URL}]",
		"msteamsv2_configs: [{webhook_url: URL}]",
		"opsgenie_configs: [{api_url: URL, api_key: k}]",
		"pagerduty_configs: [{url: URL, routing_key: k}]",
	} {
		for _, hosts := range []int{5, 1000} {
			page := pageOf(t, integration, hosts)
			if !strings.Contains(page, "HostDown") || !strings.Contains(page, "web4") || len(page) > 28_000 {
				t.Errorf("%s with %d hosts sends %d bytes: %.600s", integration, hosts, len(page), page)
			}
		}
	}
	contains(t, pageOf(t, telegram+"}]", 80), `FIRING (80): HostDown job=node\n\n- web0.example: \u0026lt;!channel\u0026gt; It does not answer.\n`)
	contains(t, pageOf(t, telegram+"}]", 80), "- and 50 more")
	contains(t, pageOf(t, telegram+own+", parse_mode: MarkdownV2}]", 80), `\\- web0\\.example`)
	if page := pageOf(t, "slack_configs: [{api_url: URL}]", 2); strings.Contains(page, "u003c!channel") {
		t.Errorf("a summary mentions the channel: %s", page)
	}
}

func TestAMessageThatFitsStaysAsItIs(t *testing.T) {
	const telegram = "telegram_configs: [{api_url: URL, bot_token: t, chat_id: 1"
	contains(t, pageOf(t, telegram+"}]", 2), `summary = \u0026lt;!channel\u0026gt; It does not answer.\nSource: http://varve/graph`)
	// The targets of links do not count.
	links := pageOf(t, telegram+`, message: '{{ range .Alerts }}<a href="{{ .GeneratorURL }}">{{ .Labels.instance }}</a>{{ end }}'}]`, 20)
	contains(t, links, `\u003eweb19.example\u003c/a\u003e`)
	contains(t, pageOf(t, "pagerduty_configs: [{url: URL, routing_key: k}]", 2), `"firing":[{`)
}

func TestFaultsOfTemplates(t *testing.T) {
	dir := t.TempDir()
	const file = `{{ define "team.text" }}{{ if .Alerts }}{{ template "team.text" }}{{ end }}{{ end }}
{{ define "team.outer" }}{{ range .Alerts }}{{ else }}{{ template "team.inner" . }}{{ end }}{{ end }}
{{ define "unused" }}{{ template "nowhere" }}{{ end }}`
	must(t, os.WriteFile(filepath.Join(dir, "team.tpl"), []byte(file), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "default.tpl"), []byte(`{{ define "slack.default.title" }}{{ template "gone" }}{{ end }}`), 0o600))
	for _, test := range []struct{ files, text, want string }{
		{"team.tpl, '*.none'", `{{ template "team.text" . }}`, ""},
		{"", `{{ define "own" }}a{{ end }}{{ template "own" }}{{ template "__subject" . }}`, ""},
		{"team.tmpl", "plain", "1 a file of templates cannot be read"},
		{"team.tmpl", `{{ template "team.text" . }}`, `4 receiver "a", slack[0]: the template "team.text" is not defined`},
		{"team.tpl", `{{ template "team.outer" . }}`, `the template "team.inner" is not defined`},
		{"default.tpl", "plain", `the template "gone" is not defined`},
		{"", `{{ .Status | toupper }}`, `function "toupper" not defined`},
	} {
		c, err := Parse(fmt.Appendf(nil, `templates: [%s]
route: {receiver: a}
receivers:
- {name: a, slack_configs: [{api_url: 'http://127.0.0.1/', text: '%s', http_config: {basic_auth: {username: u, password: '{{x'}}}]}`,
			test.files, test.text), dir)
		must(t, err)
		got := fmt.Sprint(c.TemplateFaults())
		if (got == "[]") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
		if err := c.templateError("a", "slack[0]"); (err != nil) != strings.Contains(test.want, "defined") {
			t.Errorf("%+v: a test notification fails with %v", test, err)
		}
	}
}
