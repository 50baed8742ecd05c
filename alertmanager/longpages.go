package alertmanager

import (
	"encoding/json"
	"fmt"
	"html"
	htmltemplate "html/template"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/alertmanager/config"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/alertmanager/notify/discord"
	"github.com/prometheus/alertmanager/notify/msteams"
	"github.com/prometheus/alertmanager/notify/msteamsv2"
	"github.com/prometheus/alertmanager/notify/opsgenie"
	"github.com/prometheus/alertmanager/notify/pagerduty"
	"github.com/prometheus/alertmanager/notify/pushover"
	"github.com/prometheus/alertmanager/notify/telegram"
	"github.com/prometheus/alertmanager/notify/wechat"
	"github.com/prometheus/alertmanager/template"
	"github.com/prometheus/common/model"
)

// A page names its alert and some hosts, however many alerts fire. The library's templates take about 1,000 characters
// for each alert, and a message above a receiver's limit is refused, replaced or cut. So the template of such a
// message runs inside fitMessage, which sends a short list of the alerts in place of a text that is too long.
// The other receivers have limits within which a cut text still names several hosts.

// messageLimit is what a receiver accepts in one field.
type messageLimit struct {
	size    int
	measure func(string) int
	escape  func(string) string // makes plain text safe for the field; nil: it is
	html    bool                // The sender runs the field as an HTML template.
	cuts    bool                // The sender cuts a longer text. The beginning of a single alert says more than its line in a list.
}

var (
	escapeSlack      = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace
	escapeMarkdown   = backslashBefore("_*`[")
	escapeMarkdownV2 = backslashBefore("_*[]()~`>#+-=|{}.!\\")
)

// messageLimits has the limits by the names that templates use. Those in bytes leave room for the rest of the request.
var messageLimits = map[string]messageLimit{
	"telegram":           {size: 4096, measure: utf8.RuneCountInString},
	"telegramHTML":       {size: 4096, measure: telegramLength, escape: html.EscapeString, html: true},
	"telegramMarkdown":   {size: 4096, measure: utf8.RuneCountInString, escape: escapeMarkdown},
	"telegramMarkdownV2": {size: 4096, measure: utf8.RuneCountInString, escape: escapeMarkdownV2},
	"discord":            {size: 4096, measure: utf8.RuneCountInString, cuts: true},
	"pushover":           {size: 1024, measure: utf8.RuneCountInString, cuts: true},
	"pushoverHTML":       {size: 1024, measure: utf8.RuneCountInString, escape: html.EscapeString, html: true, cuts: true},
	"opsgenie":           {size: 15_000, measure: utf8.RuneCountInString},
	"wechat":             {size: 2048, measure: func(text string) int { return len(text) }, cuts: true},
	"msteams":            {size: 24_000, measure: jsonLength},  // of 28 kB
	"pagerduty":          {size: 240_000, measure: jsonLength}, // of 512 kB, for two fields
	"chat":               {size: 3000, escape: escapeSlack},
}

// chatDefaults replaces two templates that are empty in the library. The title has only the labels that all alerts
// share, so it names no host once two alerts fire.
const chatDefaults = `
{{ define "slack.default.text" }}{{ if gt (len .Alerts) 1 }}{{ listAlerts . }}{{ end }}{{ end }}
{{ define "rocketchat.default.text" }}{{ template "slack.default.text" . }}{{ end }}`

// withFittedMessages returns a copy of a receiver whose messages stay within their limits.
// The original is what the API shows.
func withFittedMessages(r config.Receiver) config.Receiver {
	fit := func(field *string, limit string) {
		*field = fmt.Sprintf("{{ fitMessage %q %s . }}", limit, strconv.Quote(*field))
	}
	r.TelegramConfigs = changedCopies(r.TelegramConfigs, func(c *telegram.TelegramConfig) { fit(&c.Message, "telegram"+c.ParseMode) })
	r.DiscordConfigs = changedCopies(r.DiscordConfigs, func(c *discord.DiscordConfig) { fit(&c.Message, "discord") })
	r.OpsGenieConfigs = changedCopies(r.OpsGenieConfigs, func(c *opsgenie.OpsGenieConfig) { fit(&c.Description, "opsgenie") })
	r.WechatConfigs = changedCopies(r.WechatConfigs, func(c *wechat.WechatConfig) { fit(&c.Message, "wechat") })
	r.MSTeamsConfigs = changedCopies(r.MSTeamsConfigs, func(c *msteams.MSTeamsConfig) { fit(&c.Text, "msteams") })
	r.MSTeamsV2Configs = changedCopies(r.MSTeamsV2Configs, func(c *msteamsv2.MSTeamsV2Config) { fit(&c.Text, "msteams") })
	r.PushoverConfigs = changedCopies(r.PushoverConfigs, func(c *pushover.PushoverConfig) {
		if c.HTML {
			fit(&c.Message, "pushoverHTML")
		} else {
			fit(&c.Message, "pushover")
		}
	})
	r.PagerdutyConfigs = changedCopies(r.PagerdutyConfigs, func(c *pagerduty.PagerdutyConfig) {
		c.Details = maps.Clone(c.Details)
		for _, name := range []string{"firing", "resolved"} {
			if text, isText := c.Details[name].(string); isText {
				fit(&text, "pagerduty")
				c.Details[name] = text
			}
		}
	})
	return r
}

func changedCopies[T any](list []*T, change func(*T)) (copies []*T) {
	for _, original := range list {
		c := *original
		change(&c)
		copies = append(copies, &c)
	}
	return copies
}

// pageFunctions returns the functions that chatDefaults and withFittedMessages call.
func (c *Config) pageFunctions() map[string]any {
	return map[string]any{
		"fitMessage": c.fitMessage,
		"listAlerts": func(data *template.Data) string { return messageLimits["chat"].shortList(data) },
	}
}

// fitMessage runs the template of a field. Its result is marked as HTML, so that it is not escaped a second time.
func (c *Config) fitMessage(limitName, text string, data *template.Data) (htmltemplate.HTML, error) {
	limit, known := messageLimits[limitName]
	if !known || limit.measure == nil {
		return "", fmt.Errorf("no receiver has the limit %q", limitName)
	}
	execute := c.templates.ExecuteTextString
	if limit.html {
		execute = c.templates.ExecuteHTMLString
	}
	message, err := execute(text, data)
	staysCut := limit.cuts && len(data.Alerts) == 1
	if err == nil && limit.measure(message) > limit.size && !staysCut {
		message = limit.shortList(data)
	}
	return htmltemplate.HTML(message), err
}

// Bounds of a short list. The lengths are bytes before escaping.
const (
	listedAlertsMax = 30
	lineBytesMax    = 240
	valueBytesMax   = 80
	// restBytesMax is the room for the line that counts the alerts which are not listed.
	restBytesMax = 32
)

// shortList returns a heading and a line for each of the first alerts, firing ones first.
func (l messageLimit) shortList(data *template.Data) string {
	firing, resolved := data.Alerts.Firing(), data.Alerts.Resolved()
	room := l.size
	if len(resolved) > 0 {
		room = l.size * 2 / 3
	}
	text := l.section("FIRING", firing, data.CommonLabels, room)
	text += l.section("RESOLVED", resolved, data.CommonLabels, l.size-len(text))
	return strings.TrimSpace(text)
}

// section lists alerts of one status within so many bytes. The heading has the labels that all alerts share.
func (l messageLimit) section(status string, alerts []template.Alert, common template.KV, room int) string {
	if len(alerts) == 0 {
		return ""
	}
	text := l.line(fmt.Sprintf("%s (%d): %s", status, len(alerts), labelsText(common))) + "\n"
	listed := 0
	for _, a := range alerts[:min(len(alerts), listedAlertsMax)] {
		parts := []string{labelsText(a.Labels.Remove(common.Names())), a.Annotations["summary"]}
		parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
		line := l.line("- " + strings.Join(parts, ": "))
		if len(text)+len(line)+restBytesMax > room {
			break
		}
		text += line
		listed++
	}
	if listed < len(alerts) {
		text += l.line(fmt.Sprintf("- and %d more", len(alerts)-listed))
	}
	return text + "\n"
}

func (l messageLimit) line(text string) string {
	text, _ = notify.TruncateInBytes(strings.Join(strings.Fields(text), " "), lineBytesMax)
	if l.escape != nil {
		text = l.escape(text)
	}
	return text + "\n"
}

// leadingLabels say what fires and where. They come first, so that a line which is cut still has them.
var leadingLabels = []string{model.AlertNameLabel, model.InstanceLabel, "host", "host_name", "hostname", "node", "pod"}

func labelsText(labels template.KV) string {
	var words []string
	for _, name := range slices.Concat(leadingLabels, labels.Remove(leadingLabels).Names()) {
		value, _ := notify.TruncateInBytes(labels[name], valueBytesMax)
		switch {
		case value == "":
		case name == model.AlertNameLabel || name == model.InstanceLabel:
			words = append(words, value)
		default:
			words = append(words, name+"="+value)
		}
	}
	return strings.Join(words, " ")
}

var (
	htmlTag        = regexp.MustCompile(`</?[a-zA-Z][^>]*>`)
	telegramEntity = regexp.MustCompile(`&(lt|gt|amp|quot|#[0-9]{1,7});`)
)

// telegramLength counts the characters that Telegram shows of a message in HTML. Its markup has a limit too.
func telegramLength(message string) int {
	const markupBytesMax = 1 << 15
	if len(message) > markupBytesMax {
		return len(message)
	}
	return utf8.RuneCountInString(telegramEntity.ReplaceAllString(htmlTag.ReplaceAllString(message, ""), "&"))
}

// jsonLength returns the bytes that a text takes in a request, where a character such as & becomes \u0026.
func jsonLength(text string) int {
	encoded, _ := json.Marshal(text) // A string is always encoded.
	return len(encoded)
}

func backslashBefore(characters string) func(string) string {
	var pairs []string
	for _, c := range characters {
		pairs = append(pairs, string(c), `\`+string(c))
	}
	return strings.NewReplacer(pairs...).Replace
}
